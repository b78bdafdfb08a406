// Finds the parts of the public API that the released test programs don't use.
import ts from 'typescript';
import { HIDDEN, isForeign } from './surface.js';
import type { Library } from './library.js';

/** Matches lifecycle hooks, which only Nest calls. */
const HOOK = /\.(?:on|before)(?:Module|Application)\w+$/;

/** Returns the exports and members that no test program uses. */
export function unusedIn({ entries, program, programs }: Library): string[] {
  const checker = program.getTypeChecker();
  const used = new Set<ts.Node>();
  const use = (symbol: ts.Symbol | undefined): void => {
    if (!symbol) return;
    for (const declaration of symbol.declarations ?? []) used.add(declaration);
    if (symbol.flags & ts.SymbolFlags.Alias) use(checker.getAliasedSymbol(symbol));
  };
  const useMember = (type: ts.Type | undefined, name: string): void => {
    for (const one of type?.isUnion() ? type.types : type ? [type] : [])
      use(checker.getPropertyOfType(one, name));
  };
  const visit = (node: ts.Node): void => {
    if (ts.isIdentifier(node)) use(checker.getSymbolAtLocation(node));
    if (ts.isObjectLiteralExpression(node)) {
      const type = checker.getContextualType(node);
      for (const { name } of node.properties) if (name) useMember(type, name.getText());
    }
    if (ts.isBindingElement(node)) {
      useMember(checker.getTypeAtLocation(node.parent), (node.propertyName ?? node.name).getText());
    }
    if (ts.isClassDeclaration(node)) {
      const promised = (node.heritageClauses ?? []).flatMap(({ types }) => types);
      for (const { name } of node.members) {
        for (const type of promised) if (name) useMember(checker.getTypeAtLocation(type), name.getText());
      }
    }
    ts.forEachChild(node, visit);
  };
  programs.forEach(visit);

  const unused: string[] = [];
  const look = (path: string, node: ts.Node): void => {
    const isHidden = ts.getCombinedModifierFlags(node as ts.Declaration) & HIDDEN;
    if (
      isHidden ||
      ts.isParameter(node) ||
      ts.isTypeParameterDeclaration(node) ||
      ts.isConditionalTypeNode(node)
    )
      return;
    const isMember = ts.isTypeElement(node) || ts.isClassElement(node);
    const name = isMember && node.name && ts.isIdentifier(node.name) ? `${path}.${node.name.text}` : path;
    if (name !== path && !used.has(node) && !HOOK.test(name)) unused.push(name);
    ts.forEachChild(node, (child) => look(name, child));
  };
  for (const file of entries.values()) {
    for (const exported of checker.getExportsOfModule(
      checker.getSymbolAtLocation(program.getSourceFile(file)!)!,
    )) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const declarations = symbol.declarations ?? [];
      if (!declarations.some((declaration) => used.has(declaration))) unused.push(exported.name);
      if (!isForeign(symbol)) for (const declaration of declarations) look(exported.name, declaration);
    }
  }
  return unused;
}
