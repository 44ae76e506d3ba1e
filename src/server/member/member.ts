/**
 * Runs the meta node that the cluster has assigned to this machine.
 *
 * Invariant: only `--init` and a member that is joining start on an empty directory. Any other empty node could form a
 * new cluster.
 */

import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError } from '../../model/errors.ts'
import type { DataDirectory } from '../directories.ts'
import { lostLine, metaIdentity, moveMetaAside } from './meta-directory.ts'

/** The one meta node of a machine. */
export interface MetaProcess {
  /** The node that was started and not stopped. It may have ended by itself. */
  readonly id: string | undefined
  /** `assignment` gives the current one, for each restart. */
  start(id: string, assignment: () => Assignment): void
  /** Does nothing if no node was started. */
  stop(): Promise<void>
}

export class Member {
  readonly #data: DataDirectory
  readonly #process: MetaProcess
  readonly #say: (line: string) => void
  #queue = Promise.resolve()
  /** The last one that `follow` was given. */
  assignment: Assignment | undefined
  /** The id of the member that this machine should run, if its directory is empty. */
  lostId: string | undefined

  constructor(data: DataDirectory, node: MetaProcess, say: (line: string) => void) {
    this.#data = data
    this.#process = node
    this.#say = say
  }

  /** Makes the node match the assignment. Calls run in order, and a failure is reported. */
  follow(assignment: Assignment): Promise<void> {
    this.assignment = assignment
    this.#queue = this.#queue
      .then(() => this.#match(assignment))
      .catch((error: unknown) => this.#say(asStoreError(error, 'start the meta node').message))
    return this.#queue
  }

  stop(): Promise<void> {
    return this.#process.stop()
  }

  async #match(assignment: Assignment): Promise<void> {
    if (assignment !== this.assignment) return
    const { member } = assignment
    // A node with a damaged identity is started, so that it says what is wrong.
    const stored = await metaIdentity(this.#data).then(
      (identity) => identity?.node,
      () => this.#process.id ?? member?.id ?? 'damaged',
    )
    const isLost = member?.state === 'member' && stored !== member.id
    if (this.#process.id !== member?.id || isLost) await this.stop()
    if (stored !== undefined && stored !== member?.id) await this.#moveAside(stored)
    if (isLost && this.lostId !== member.id) this.#say(lostLine(this.#data.path, assignment))
    this.lostId = isLost ? member.id : undefined
    if (member === undefined || isLost || this.#process.id !== undefined) return
    this.#process.start(member.id, () => this.assignment ?? assignment)
  }

  async #moveAside(id: string): Promise<void> {
    const aside = await moveMetaAside(this.#data, `removed-${id}`)
    this.#say(
      `meta node ${id} is no longer a member: its data is in ${aside}, and can be deleted when the cluster is healthy`,
    )
  }
}
