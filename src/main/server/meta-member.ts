/**
 * Runs the meta node that the cluster has assigned to this machine.
 *
 * Invariants: only `--init` and a member that is joining start on an empty directory. Any other empty node could form a
 * new cluster. The directory of a former member is moved aside, never deleted. One from before a restore or a
 * recovery stays until the operator has decided, because it may hold changes that the cluster has lost.
 */

import { existsSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { changeNames, createFiles } from '../../drivers/fs/files.ts'
import { readIdentity } from '../../meta/common/identity.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import type { Child, Supervisor } from '../supervisor/supervisor.ts'
import { type Layout, metaArguments, metaDirectory } from './child-arguments.ts'

/** Undefined if the meta directory is empty. Throws CORRUPT, WRONG_CLUSTER or INCOMPATIBLE_VERSION. */
export function metaIdentityIn(dir: string): ReturnType<typeof readIdentity> {
  return readIdentity(createFiles(metaDirectory(dir)), `read ${metaDirectory(dir)}`)
}

export class MetaMember {
  readonly #layout: Layout
  readonly #supervisor: Supervisor
  readonly #say: (line: string) => void
  #child: Child | undefined
  #assignment: Assignment | undefined
  #queue = Promise.resolve()
  /** The id of the member that this machine should run, if its directory is empty. */
  lostId: string | undefined

  constructor(layout: Layout, supervisor: Supervisor, say: (line: string) => void) {
    this.#layout = layout
    this.#supervisor = supervisor
    this.#say = say
  }

  /** Starts the only member of a new or restored cluster. It is not restarted before `follow` was called. */
  startFirst(id: string, name: string): Child {
    return this.#start(id, () => metaArguments(this.#layout, id, this.#assignment ?? { name, members: [] }))
  }

  /** Makes the node match the assignment. Calls run in order, and a failure is reported. */
  follow(assignment: Assignment): Promise<void> {
    this.#assignment = assignment
    this.#queue = this.#queue
      .then(() => this.#match(assignment))
      .catch((error: unknown) => this.#say(asStoreError(error, 'start the meta node').message))
    return this.#queue
  }

  async #match(assignment: Assignment): Promise<void> {
    if (assignment !== this.#assignment) return
    const { dir } = this.#layout.settings
    const { member } = assignment
    // A node with a damaged identity is started, so that it says what is wrong.
    const stored = await metaIdentityIn(dir).then(
      (identity) => identity?.node,
      () => this.#child?.id ?? member?.id ?? 'damaged',
    )
    const isLost = member?.state === 'member' && stored !== member.id
    if (this.#child?.id !== member?.id || isLost) await this.stop()
    if (stored !== undefined && stored !== member?.id) await this.#moveAside(stored)
    if (isLost && this.lostId !== member.id) this.#say(lostLine(dir, member.id))
    this.lostId = isLost ? member.id : undefined
    if (member === undefined || isLost || this.#child !== undefined) return
    this.#start(member.id, () => metaArguments(this.#layout, member.id, this.#assignment ?? assignment))
  }

  async stop(): Promise<void> {
    if (this.#child !== undefined) await this.#supervisor.stop(this.#child)
    this.#child = undefined
  }

  #start(id: string, args: () => string[]): Child {
    const { dir, single } = this.#layout.settings
    const restarts = (): boolean => !single && this.#assignment !== undefined
    this.#child = this.#supervisor.start({
      id,
      kind: 'meta',
      title: `meta node ${id}`,
      logName: 'meta',
      args: () => {
        if (!hasIdentity(dir) && this.#assignment?.member?.state === 'member')
          throw new StoreError('DATA_LOST', lostLine(dir, id))
        return args()
      },
      get restarts(): boolean {
        return restarts()
      },
    })
    return this.#child
  }

  async #moveAside(id: string): Promise<void> {
    const { dir } = this.#layout.settings
    let aside = join(dir, `meta.removed-${id}`)
    while (existsSync(aside)) aside += '+'
    await changeNames(dir, () => rename(metaDirectory(dir), aside))
    this.#say(
      `meta node ${id} is no longer a member: its data is in ${aside}, and can be deleted when the cluster is healthy`,
    )
  }
}

/** Throws DATA_LOST if the only member has lost its directory, because no other can replace it. */
export function checkOnlyMember(dir: string, { member, members }: Assignment): void {
  if (member === undefined || members.some(({ id }) => id !== member.id) || hasIdentity(dir)) return
  throw new StoreError('DATA_LOST', lostLine(dir, member.id))
}

function hasIdentity(dir: string): boolean {
  return existsSync(join(metaDirectory(dir), metaIdentityName))
}

/** Throws DATA_LOST if the meta directory is from before the cluster reached `clusterIncarnation`. */
export async function checkNotOutdated(dir: string, clusterIncarnation: number): Promise<void> {
  const identity = await metaIdentityIn(dir).catch(() => undefined)
  if (identity === undefined || identity.clusterId === '' || identity.clusterIncarnation >= clusterIncarnation) return
  const goal = Number.isFinite(clusterIncarnation) ? `above ${clusterIncarnation}` : "above the restored cluster's"
  const keep = `To keep them, stop all servers and run "${recoverCommand(dir, identity.node)}" until its incarnation is ${goal}`
  const problem = 'is from before the cluster was restored or recovered, and may hold changes that the cluster has lost'
  throw new StoreError('DATA_LOST', `${metaDirectory(dir)} ${problem}. ${keep}. To give them up, move it aside`)
}

function recoverCommand(dir: string, id: string): string {
  return `holdfast meta recover --data ${metaDirectory(dir)} --id ${id}`
}

function lostLine(dir: string, id: string): string {
  return [
    `the data of meta node ${id} is missing from ${metaDirectory(dir)}. It is replaced if the other members are a majority`,
    `Otherwise run "${recoverCommand(dir, 'ID')}" on a machine that still has its own`,
    `Only if none has, stop this server and run "holdfast server --restore --data ${dir}"`,
  ].join('. ')
}
