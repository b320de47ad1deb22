/** TypeScript 6, which TypeDoc needs, lacks this declaration. */
interface JSON {
  isRawJSON(value: unknown): boolean
}
