/**
 * Runs the meta node that the cluster has assigned to this machine.
 *
 * Invariant: only `--init` and a member that is joining start on an empty directory. Any other empty node could form a
 * new cluster.
 */

import { assert } from '../../base/assert.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { BackupDisk } from '../backups/disk.ts'
import type { DataDirectory } from '../directories.ts'
import { prepareMetadata } from '../metadata/prepare.ts'
import { isOnlyMember, lostLine, metaIdentity, moveMetaAside } from './meta-directory.ts'

/** The one meta node of a machine. */
export interface MetaProcess {
  /** The node that was started and not stopped. It may have ended by itself. */
  readonly id: string | undefined
  /** True if it has ended by itself. It is restarted only after a `follow`, which repairs its directory. */
  readonly hasEnded?: boolean
  /** `assignment` gives the current one, for each restart. */
  start(id: string, assignment: () => Assignment): void
  /** Does nothing if no node was started. */
  stop(): Promise<void>
}

export class Member {
  readonly #data: DataDirectory
  readonly #process: MetaProcess
  readonly #say: (line: string) => void
  readonly #disks: () => Promise<readonly BackupDisk[]>
  /** Why the node must not start on its directory. */
  #damage: string | undefined
  #queue = Promise.resolve()
  /** The last one that `follow` was given. */
  assignment: Assignment | undefined
  /** The id of the member that this machine should run, if its directory is empty or beyond repair. */
  lostId: string | undefined
  /** Called at the end of each `follow`. */
  onFollowed: () => void = () => undefined

  constructor(
    data: DataDirectory,
    node: MetaProcess,
    say: (line: string) => void,
    disks: () => Promise<readonly BackupDisk[]>,
  ) {
    this.#disks = disks
    this.#data = data
    this.#process = node
    this.#say = say
  }

  /**
   * Makes the node match the assignment. Calls run in order, and a failure is reported. Rejects with DATA_LOST if the
   * directory of the only member is beyond repair.
   */
  async follow(assignment: Assignment): Promise<void> {
    this.assignment = assignment
    this.#queue = this.#queue
      .then(() => this.#match(assignment))
      .catch((error: unknown) => this.#say(asStoreError(error, 'start the meta node').message))
    await this.#queue
    this.onFollowed()
    if (this.#damage !== undefined && isOnlyMember(assignment)) throw new StoreError('DATA_LOST', this.#damage)
  }

  /** Stops the node, and follows the last assignment again, which checks the directory. Rejects as `follow` does. */
  async restart(): Promise<void> {
    this.#queue = this.#queue.then(() => this.stop())
    if (this.assignment !== undefined) await this.follow(this.assignment)
  }

  /** Resolves when the calls of `follow` so far have ended. */
  settled(): Promise<void> {
    return this.#queue
  }

  stop(): Promise<void> {
    return this.#process.stop()
  }

  async #match(assignment: Assignment): Promise<void> {
    if (assignment !== this.assignment) return
    const { member } = assignment
    const isRunning = this.#process.id !== undefined && this.#process.hasEnded !== true
    const damage = isRunning || member === undefined ? undefined : await this.#prepare(assignment)
    const stored = await metaIdentity(this.#data).then(
      (identity) => identity?.node,
      () => (isRunning ? this.#process.id : member?.state === 'member' ? member.id : 'damaged'),
    )
    this.#damage = stored === member?.id ? damage : undefined
    const isLost = member !== undefined && (stored === member.id ? damage !== undefined : member.state === 'member')
    const isForeign = stored !== undefined && stored !== member?.id
    if (this.#process.id !== member?.id || isLost || isForeign || damage !== undefined) await this.stop()
    // Only a restore can replace the only member, and it needs whatever the directory holds.
    const awaitsRestore = isLost && isOnlyMember(assignment)
    if (isForeign && !awaitsRestore) await this.#moveAside(stored)
    const isFatal = this.#damage !== undefined && isOnlyMember(assignment)
    if (isLost && !isFatal && this.lostId !== member.id)
      this.#say(this.#damage ?? lostLine(this.#data.path, assignment))
    this.lostId = isLost ? member.id : undefined
    if (member === undefined || isLost || this.#process.id !== undefined) return
    this.#process.start(member.id, () => this.assignment ?? assignment)
  }

  async #prepare(assignment: Assignment): Promise<string | undefined> {
    try {
      return await prepareMetadata({ data: this.#data, disks: await this.#disks(), assignment, say: this.#say })
    } catch (error) {
      // The node refuses a directory that is still damaged, and its restart tries again.
      this.#say(asStoreError(error, 'check the meta directory').message)
      return undefined
    }
  }

  async #moveAside(id: string): Promise<void> {
    assert(this.#process.id === undefined, 'a meta directory is moved only while its node is stopped')
    const aside = await moveMetaAside(this.#data, `removed-${id}`)
    this.#say(
      `meta node ${id} is no longer a member: its data is in ${aside}, and can be deleted when the cluster is healthy`,
    )
  }
}
