/** The location and health of a disk that the client reads from or writes to. */

export interface Target {
  readonly disk: number
  readonly node: string
  readonly addresses: readonly string[]
  readonly zone: string
  readonly health: string
  /** What the leader found wrong with the node's addresses. */
  readonly addressProblem?: string
}
