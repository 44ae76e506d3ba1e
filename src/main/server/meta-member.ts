/** Runs the meta node of a machine under the supervisor. The decisions are in server/member. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { slotNames } from '../../meta/wal/hard-state.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import { Member, type MetaProcess } from '../../server/member/member.ts'
import * as directory from '../../server/member/meta-directory.ts'
import { dataDirectory, diskDirectory } from '../node/directories.ts'
import type { Child, Supervisor } from '../supervisor/supervisor.ts'
import { type Layout, metaArguments, metaDirectory } from './child-arguments.ts'

export function metaIdentityIn(dir: string): ReturnType<typeof directory.metaIdentity> {
  return directory.metaIdentity(dataDirectory(dir))
}

export function checkNotOutdated(dir: string, clusterIncarnation: number): Promise<void> {
  return directory.checkNotOutdated(dataDirectory(dir), clusterIncarnation)
}

function checkPresent(dir: string, assignment: Assignment): void {
  // The identity can be rebuilt from the hard state.
  if ([metaIdentityName, ...slotNames].some((name) => existsSync(join(metaDirectory(dir), name)))) return
  throw new StoreError('DATA_LOST', directory.lostLine(dir, assignment))
}

/** Throws DATA_LOST if the only member has lost its directory, because no other can replace it. */
export function checkOnlyMember(dir: string, assignment: Assignment): void {
  if (directory.isOnlyMember(assignment)) checkPresent(dir, assignment)
}

class SupervisedNode implements MetaProcess {
  readonly #layout: Layout
  readonly #supervisor: Supervisor
  #child: Child | undefined
  beforeRestart: (() => Promise<void>) | undefined

  constructor(layout: Layout, supervisor: Supervisor) {
    this.#layout = layout
    this.#supervisor = supervisor
  }

  get id(): string | undefined {
    return this.#child?.id
  }

  get hasEnded(): boolean {
    return this.#child?.alive === false
  }

  /** Without an assignment, the node is the only member, on the machine `name`, and is not restarted. */
  start(id: string, assignment: () => Assignment | undefined, name = ''): Child {
    const { dir, single } = this.#layout.settings
    this.#child = this.#supervisor.start({
      id,
      kind: 'meta',
      title: `meta node ${id}`,
      logName: 'meta',
      beforeRestart: this.beforeRestart,
      args: () => {
        const current = assignment()
        if (current?.member?.state === 'member') checkPresent(dir, current)
        return metaArguments(this.#layout, id, current ?? { name, members: [] })
      },
      get restarts(): boolean {
        return !single && assignment() !== undefined
      },
    })
    return this.#child
  }

  async stop(): Promise<void> {
    if (this.#child !== undefined) await this.#supervisor.stop(this.#child)
    this.#child = undefined
  }
}

export class MetaMember extends Member {
  readonly #node: SupervisedNode

  constructor(layout: Layout, supervisor: Supervisor, say: (line: string) => void) {
    const node = new SupervisedNode(layout, supervisor)
    super(dataDirectory(layout.settings.dir), node, say, async () => {
      const env = { clock: createNodeClock(), hasher: await createXxHasher() }
      return layout.settings.disks.map((path) => new BackupDisk(env, diskDirectory(path)))
    })
    node.beforeRestart = () => this.settled()
    this.#node = node
  }

  get process(): 'none' | 'running' | 'ended' {
    if (this.#node.id === undefined) return 'none'
    return this.#node.hasEnded ? 'ended' : 'running'
  }

  /** Starts the only member of a new or restored cluster. It is not restarted before `follow` was called. */
  startFirst(id: string, name: string): Child {
    return this.#node.start(id, () => this.assignment, name)
  }
}
