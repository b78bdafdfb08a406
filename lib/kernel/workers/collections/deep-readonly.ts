/** A value as `SwarmMap` and `SwarmList` return it. It's frozen, so change it with `update()`. */
export type DeepReadonly<T> = T extends Date | ArrayBuffer | ArrayBufferView | ((...args: never[]) => unknown)
  ? T
  : T extends ReadonlyMap<infer K, infer V>
    ? ReadonlyMap<DeepReadonly<K>, DeepReadonly<V>>
    : T extends ReadonlySet<infer V>
      ? ReadonlySet<DeepReadonly<V>>
      : T extends ReadonlyArray<infer V>
        ? V[] extends T
          ? ReadonlyArray<DeepReadonly<V>>
          : { readonly [K in keyof T]: DeepReadonly<T[K]> }
        : T extends object
          ? { readonly [K in keyof T]: DeepReadonly<T[K]> }
          : T;
