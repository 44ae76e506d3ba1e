/** What `store.apply` takes. The SDK reads no files itself, so the file brings the means to follow its references. */

/** The result of `readApplyFile` or `parseApplyFile`. */
export interface ApplyFile {
  /** The parsed document. It is not checked yet. */
  readonly content: unknown
  /** Names the file and the line of a value, for messages. */
  readonly locate: (path: readonly (string | number)[]) => string
  /** The text of the environment variable or the file that a reference names. Throws a StoreError. */
  readonly resolve: (kind: 'env' | 'file', name: string) => string
}
