/** What a directory is stored on, as far as its machine shows that. */

export interface Medium {
  /** Its filesystem, and its drives or pools. The names are valid only on that machine. */
  readonly parts: readonly string[]
  /** False if further drives of the machine may be involved. */
  readonly isComplete: boolean
  /** Only for a share: the host that exports it, or empty. */
  readonly server?: string
  readonly isInMemory?: true
  /** It is a mounted object store, which may charge for reads. */
  readonly isObjectStore?: true
}
