// Finds the declarations of the package's exports, and of the types that they mention.
import { createRequire } from 'node:module';

/** Loaded with `require`, because `import` would first scan the whole file for exports. */
export const ts = createRequire(import.meta.url)('typescript');

/** Nest calls these methods. Applications don't. */
const LIFECYCLE_HOOK = /^(on|before)(Application|Module)/;

export class PublicApi {
  #program;
  #checker;
  /** The symbols that already have an item. */
  #listed = new Set();
  /** The library's own types that those items mention. */
  #mentioned = new Set();

  constructor(files) {
    // Only the library's own declarations are needed, so other packages aren't loaded.
    const options = { module: ts.ModuleKind.NodeNext, noLib: true, types: [] };
    const host = ts.createCompilerHost(options, true);
    host.resolveModuleNameLiterals = (names, from) =>
      names.map(({ text }) => (text.startsWith('.') ? ts.resolveModuleName(text, from, options, host) : {}));
    this.#program = ts.createProgram(files, options, host);
    this.#checker = this.#program.getTypeChecker();
  }

  /** Returns an item for each export of an entry point, sorted by name. */
  exportsOf(file) {
    const source = this.#program.getSourceFile(file);
    if (source === undefined) throw new Error(`${file} is missing: run \`npm run build\``);
    const exports = this.#checker.getExportsOfModule(this.#checker.getSymbolAtLocation(source));
    return exports.map((symbol) => this.#itemOf(symbol.name, this.#resolve(symbol))).sort(byName);
  }

  /** Returns an item for each type that the exports mention, but that isn't exported. Call it last. */
  supportingTypes() {
    const items = [];
    // The set grows during the loop, because these types mention others.
    for (const symbol of this.#mentioned)
      if (!this.#listed.has(symbol)) items.push(this.#itemOf(symbol.name, symbol));
    return items.sort(byName);
  }

  #itemOf(name, symbol) {
    this.#listed.add(symbol);
    const { declarations } = symbol;
    const properties = [];
    const methods = new Map();
    for (const declaration of declarations) {
      const parts = declaration.members ? (declaration.heritageClauses ?? []) : [declaration];
      const members = declaration.members?.filter(isPublic) ?? [];
      for (const node of [...parts, ...members]) this.#collectTypes(node);
      for (const member of members) {
        const method = member.name?.getText() ?? 'constructor';
        if (!member.parameters || ts.isAccessor(member)) properties.push(member);
        else methods.set(method, [...(methods.get(method) ?? []), member]);
      }
    }
    return { name, kind: kindOf(name, declarations), declarations, properties, methods };
  }

  #collectTypes(node) {
    const symbol = ts.isIdentifier(node) ? this.#checker.getSymbolAtLocation(node) : undefined;
    const target = symbol && this.#resolve(symbol);
    if (target?.declarations?.some(isType)) this.#mentioned.add(target);
    ts.forEachChild(node, (child) => this.#collectTypes(child));
  }

  #resolve(symbol) {
    return symbol.flags & ts.SymbolFlags.Alias ? this.#checker.getAliasedSymbol(symbol) : symbol;
  }
}

const byName = (one, other) => (one.name.toLowerCase() < other.name.toLowerCase() ? -1 : 1);
const isType = (node) => ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node);

function isPublic(member) {
  if (ts.getCombinedModifierFlags(member) & ts.ModifierFlags.NonPublicAccessibilityModifier) return false;
  if (ts.getJSDocTags(member).some(({ tagName }) => tagName.text === 'internal')) return false;
  // The library constructs its services and errors.
  if (ts.isConstructorDeclaration(member)) return false;
  const name = member.name?.getText() ?? '';
  // Other computed names are brands, which exist only for the type checker.
  return !LIFECYCLE_HOOK.test(name) && !/^(#|\[(?!Symbol\.))/.test(name);
}

function kindOf(name, declarations) {
  if (declarations.some(ts.isClassDeclaration)) return name.endsWith('Error') ? 'Errors' : 'Classes';
  if (declarations.some(ts.isFunctionDeclaration)) return /^[A-Z]/.test(name) ? 'Decorators' : 'Functions';
  return declarations.some(ts.isVariableDeclaration) ? 'Constants' : 'Types';
}
