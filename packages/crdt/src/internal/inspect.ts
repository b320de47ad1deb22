type Inspect = (value: unknown, options: unknown) => string

/** Makes `console.log` and `util.inspect` print instances of these classes as their `toJSON` data. */
export function printAsData(
  ...classes: readonly { readonly prototype: { toJSON(): unknown } }[]
): void {
  for (const { prototype } of classes) {
    Object.defineProperty(prototype, Symbol.for('nodejs.util.inspect.custom'), {
      value(this: typeof prototype, _depth: number, options: unknown, inspect: Inspect): string {
        return `${this.constructor.name} ${inspect(this.toJSON(), options)}`
      },
    })
  }
}
