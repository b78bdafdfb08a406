import { Inject } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { transformSync } from 'rolldown/utils';
import ts from 'typescript';
import { describe, expect, it } from 'vitest';
import { SwarmState, SwarmWorker } from '../../../../lib/index.js';
import { stateFieldsOf } from '../../../../lib/nest/pipeline/state-fields.js';
import { define, explore, problemsOf } from './explore.js';

/** `SwarmState` without its types, so that tests can misuse it. */
const anywhere = SwarmState as (options?: unknown) => (...args: unknown[]) => void;

class Counted {
  @SwarmState() total = 1;
  @SwarmState({ name: 'lines' }) items: string[] = [];
}

@SwarmWorker()
class Counter extends Counted {
  @SwarmState() declare late?: string;
  @SwarmState({ pack: (at: Date) => at.getTime(), unpack: (ms: number) => new Date(ms) }) at = new Date(0);
}

describe('stateFieldsOf', () => {
  it('finds inherited fields and fields without an initializer', async () => {
    const { fields = [] } = await define(Counter);
    expect(fields.map(({ key, name }) => [key, name])).toEqual([
      ['total', 'total'],
      ['items', 'lines'],
      ['late', 'late'],
      ['at', 'at'],
    ]);
    expect(fields[3]!.pack!(new Date(5))).toBe(5);
    expect(fields[3]!.unpack!(5)).toEqual(new Date(5));
  });

  it('lets a subclass redeclare an inherited field', () => {
    class Renamed extends Counted {
      @SwarmState({ name: 'sum' }) override total = 2;
    }
    expect(stateFieldsOf(Renamed).fields.map(({ name }) => name)).toEqual(['sum', 'lines']);
    expect(stateFieldsOf(Counted).fields.map(({ name }) => name)).toEqual(['total', 'lines']);
  });
});

const SOURCE = `
  declare const SwarmState: any, found: any;
  class Base { @SwarmState() total = 1; }
  class Counter extends Base {
    @SwarmState() late?: string;
    @SwarmState({ name: 'lines' }) items: string[] = [];
  }
  found(Counter);`;
const decorators = { experimentalDecorators: true, emitDecoratorMetadata: true };
const { ES2022, ESNext } = { ES2022: ts.ScriptTarget.ES2022, ESNext: ts.ModuleKind.ESNext };

/** The helpers that oxc's output uses to apply decorators. */
const OXC_HELPERS = { decorate: Reflect.decorate, decorateMetadata: Reflect.metadata };

describe.each([true, false])('with useDefineForClassFields: %s', (useDefineForClassFields) => {
  it.each([
    [
      'tsc',
      () =>
        ts.transpileModule(SOURCE, {
          compilerOptions: { target: ES2022, module: ESNext, ...decorators, useDefineForClassFields },
        }).outputText,
    ],
    [
      'oxc',
      () =>
        transformSync('counter.ts', SOURCE, {
          decorator: { legacy: true, emitDecoratorMetadata: true },
          helpers: { mode: 'External' },
          assumptions: { setPublicClassFields: !useDefineForClassFields },
          typescript: { removeClassFieldsWithoutInitializer: !useDefineForClassFields },
        }).code,
    ],
  ])('finds the state fields of a class compiled by %s', (_, compiled) => {
    let cls: (new () => object) | undefined;
    const run = new Function('SwarmState', 'found', 'babelHelpers', compiled());
    run(SwarmState, (made: typeof cls) => (cls = made), OXC_HELPERS);
    expect(Object.hasOwn(new cls!(), 'late')).toBe(useDefineForClassFields);
    const { fields, problems } = stateFieldsOf(cls!);
    expect([fields.map(({ name }) => name), problems]).toEqual([['total', 'late', 'lines'], []]);
  });
});

describe('@SwarmState validation', () => {
  const method = (): void => undefined;
  it.each([
    [
      'a method',
      class {
        run = method;
        static {
          Object.defineProperty(this.prototype, 'run', { value: method });
          anywhere()(this.prototype, 'run');
        }
      },
      /\.run is a method; @SwarmState\(\) can only be used on fields/,
    ],
    [
      'an accessor',
      class {
        get size(): number {
          return 1;
        }
        static {
          anywhere()(this.prototype, 'size');
        }
      },
      /\.size is an accessor; .* to its backing field/,
    ],
    [
      'a method parameter',
      class {
        static {
          anywhere()(this.prototype, 'add', 0);
        }
      },
      /\.add has @SwarmState\(\) on a parameter; move it to a field/,
    ],
    [
      'a constructor parameter',
      class {
        static {
          anywhere()(this, undefined, 0);
        }
      },
      /a constructor parameter; declare a field/,
    ],
    [
      'a static field',
      class {
        static {
          anywhere()(this, 'total');
        }
      },
      /\.total: a @SwarmState\(\) field must not be static/,
    ],
    [
      'a symbol-keyed field without a name',
      class {
        static {
          anywhere()(this.prototype, Symbol('sum'));
        }
      },
      /\[Symbol\(sum\)\] is keyed by a symbol, so it needs a name/,
    ],
    [
      'the same field twice',
      class {
        static {
          anywhere()(this.prototype, 'total');
          anywhere({ name: 'sum' })(this.prototype, 'total');
        }
      },
      /\.total has @SwarmState\(\) twice; remove one/,
    ],
  ])('rejects @SwarmState on %s', (_, cls, problem) => {
    const { fields, problems } = stateFieldsOf(cls);
    expect(problems).toEqual([expect.stringMatching(problem)]);
    expect(fields.length).toBeLessThan(2);
  });

  it('rejects two fields with the same saved name', async () => {
    @SwarmWorker()
    class Twice {
      @SwarmState() total = 0;
      @SwarmState({ name: 'total' }) sum = 0;
    }
    expect(await problemsOf({ providers: [Twice] })).toEqual([
      'Twice.total and Twice.sum are both saved as "total"; rename one with @SwarmState({ name })',
    ]);
  });

  it.each([
    [{ title: 'x' }, /unknown @SwarmState option "title"; valid options are name, pack, unpack/],
    [{ name: '' }, /invalid @SwarmState name ""; choose a different one/],
    [{ name: 1 }, /invalid @SwarmState name 1; choose a different one/],
    [{ name: '__proto__' }, /invalid @SwarmState name "__proto__"; choose a different one/],
    [{ pack: String }, /has pack without unpack/],
    [{ pack: String, unpack: 'x' }, /pack and unpack must be functions/],
    ['total', /pass an object, such as \{ name: 'total' \}/],
  ])('rejects the options %o', (options, problem) => {
    class Wrong {
      declare total: number;
    }
    anywhere(options)(Wrong.prototype, 'total');
    expect(stateFieldsOf(Wrong).problems).toEqual([expect.stringMatching(problem)]);
  });

  it('rejects a class compiled without experimentalDecorators', () => {
    const { outputText } = ts.transpileModule(SOURCE, {
      compilerOptions: { target: ES2022, module: ESNext },
    });
    const run = new Function('SwarmState', 'found', outputText);
    expect(() => run(SwarmState, () => undefined) as unknown).toThrow(
      /@SwarmState\(\) on total: .* without "experimentalDecorators".*; enable it under compilerOptions/,
    );
  });

  it('rejects state fields on an object passed to registerLocal', async () => {
    class Connection {
      @SwarmState() sent = 0;
      constructor(@Inject('socket') readonly socket?: unknown) {}
      @MessagePattern('send')
      send(): void {}
    }
    const { explorer } = await explore({});
    expect(() => explorer.definitionFor(new Connection())).toThrow(
      /on sent has no effect, because registerLocal objects never leave their node; use register\(\)/,
    );
  });
});

describe('the durability option', () => {
  it.each([
    ["defaults to 'store' with a store", true, undefined, { isStored: true, isReplicated: false }],
    ["defaults to 'backup' without a store", false, undefined, { isStored: false, isReplicated: true }],
    ["allows 'backup' despite a store", true, 'backup', { isStored: false, isReplicated: true }],
    ["allows 'moves' despite a store", true, 'moves', { isStored: false, isReplicated: false }],
  ] as const)('%s', async (_, hasStore, durability, expected) => {
    class Kept {
      total = 0;
    }
    SwarmState()(Kept.prototype, 'total');
    SwarmWorker({ type: 'kept', durability })(Kept);
    const { definitions } = await explore({ providers: [Kept] }, false, hasStore);
    expect(definitions.get('kept')).toMatchObject(expected);
  });

  it.each([
    ['moves', []],
    ['backup', []],
    ['store', [expect.stringMatching(/durability 'store' needs a store; pass one to SwarmModule.forRoot/)]],
    ['all', [expect.stringMatching(/durability must be 'store', 'backup', or 'moves'/)]],
  ])("validates '%s' without a store", async (durability, problems) => {
    class Kept {}
    SwarmWorker({ durability: durability as 'moves' })(Kept);
    expect(await problemsOf({ providers: [Kept] })).toEqual(problems);
  });
});
