/** Runs the meta node of a machine under the supervisor. The decisions are in server/member. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { Member, type MetaProcess } from '../../server/member/member.ts'
import * as directory from '../../server/member/meta-directory.ts'
import { dataDirectory } from '../node/directories.ts'
import type { Child, Supervisor } from '../supervisor/supervisor.ts'
import { type Layout, metaArguments, metaDirectory } from './child-arguments.ts'

export function metaIdentityIn(dir: string): ReturnType<typeof directory.metaIdentity> {
  return directory.metaIdentity(dataDirectory(dir))
}

export function checkNotOutdated(dir: string, clusterIncarnation: number): Promise<void> {
  return directory.checkNotOutdated(dataDirectory(dir), clusterIncarnation)
}

function checkPresent(dir: string, assignment: Assignment): void {
  if (existsSync(join(metaDirectory(dir), metaIdentityName))) return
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

  constructor(layout: Layout, supervisor: Supervisor) {
    this.#layout = layout
    this.#supervisor = supervisor
  }

  get id(): string | undefined {
    return this.#child?.id
  }

  /** Without an assignment, the node is the only member, on the machine `name`, and is not restarted. */
  start(id: string, assignment: () => Assignment | undefined, name = ''): Child {
    const { dir, single } = this.#layout.settings
    this.#child = this.#supervisor.start({
      id,
      kind: 'meta',
      title: `meta node ${id}`,
      logName: 'meta',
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
    super(dataDirectory(layout.settings.dir), node, say)
    this.#node = node
  }

  /** Starts the only member of a new or restored cluster. It is not restarted before `follow` was called. */
  startFirst(id: string, name: string): Child {
    return this.#node.start(id, () => this.assignment, name)
  }
}
