/** Physical deletes: a command is sent only for replicas that the state marks for deletion at that moment. */

import { expect } from 'chai'
import { decodeCommand } from '../../../../src/core/meta/schema/commands.ts'
import type { ReplicaRecord } from '../../../../src/core/meta/schema/records.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import { limits } from '../../../../src/model/limits.ts'
import { Deletes } from '../../../../src/meta/control/gc/deletes.ts'
import type { Sessions } from '../../../../src/meta/control/nodes/sessions.ts'
import { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { turns } from '../../../support/turns.ts'

const disk = 7
const generation = 3
/** Replicas that may wait, over all disks. */
const pendingMax = 262_144

type State = ReplicaRecord['state']

/** Deletes for one disk over a state that tests write. Records the ids of every command sent. */
class Fixture {
  readonly states = new Map<number, State>()
  readonly orphans = new Set<number>()
  /** Chunks whose replica is still needed. */
  readonly needed = new Set<number>()
  readonly given: number[] = []
  /** How many chunks each entry names as deleted. */
  readonly noted: number[] = []
  held = false
  pendingAtLook = true
  /** Disks that send a full report when they return. */
  readonly fenced = new Set<number>()
  readonly ended: number[] = []
  /** Disks to rescan. */
  readonly walks: number[] = []
  /** Errors with which the node answers the next commands. */
  readonly refusals: StoreError[] = []
  /** Timers that are set. */
  readonly timers: (() => void)[] = []
  readonly deletes: Deletes

  constructor() {
    const log = { debug: nothing, info: nothing, warn: nothing, error: nothing, with: () => log }
    const after = (_ms: number, ring: () => void): unknown => {
      this.timers.push(ring)
      return { cancel: nothing }
    }
    const clock = { wallMs: () => 0, monotonicMs: () => 0, after }
    const env = { log, clock, metrics: { count: nothing } }
    const queries = {
      chunks: async (ids: readonly number[]) => {
        this.pendingAtLook &&= ids.every((id) => this.deletes.pending(disk, id))
        return ids.map((id) => {
          const state = this.states.get(id)
          return state === undefined ? undefined : { replicas: [{ disk, generation, state }] }
        })
      },
    }
    const propose = async (payload: Uint8Array): Promise<unknown> => {
      const command = decodeCommand(payload)
      if (command.kind === 'deleted') this.noted.push(command.chunks.length)
      return { ok: true, kind: 'done' }
    }
    const replicator = { propose, clusterIncarnation: () => 1 }
    const machine = { queries, cluster: () => ({ version: 2, incarnation: 1, deletesHeld: this.held }) }
    const term = new LeaderContext(1, env as never, { machine, replicator } as never, {} as never)
    const send = async (order: { delete: { ids: readonly number[] } }): Promise<unknown> => {
      const refusal = this.refusals.shift()
      if (refusal !== undefined) throw refusal
      this.given.push(...order.delete.ids)
      return { generation, ids: [], bytes: 0 }
    }
    const session = { disks: [{ number: disk, generation }], orders: { send } }
    const sessions = { ofDisk: (one: number) => (one === disk ? session : undefined) } as unknown as Sessions
    this.deletes = new Deletes(term, {
      sessions,
      safeToDelete: async (_disk, given) =>
        new Set(given.flatMap(({ chunk }) => (this.needed.has(chunk) ? [] : [chunk]))),
      orphans: async (_disk, chunks) => {
        this.pendingAtLook &&= chunks.every((id) => this.deletes.pending(disk, id))
        return chunks.filter((id) => this.orphans.has(id))
      },
      ended: (chunks) => void this.ended.push(...chunks.filter((id) => !this.deletes.pending(disk, id))),
      fenced: (one) => this.fenced.has(one),
      room: (one) => void this.walks.push(one),
    })
  }
}

function nothing(): void {
  return undefined
}

async function settle(): Promise<void> {
  await turns(10)
}

describe('controllers: deletes', () => {
  it('deletes replicas in state deleting, but not those that were copied to the disk again', async () => {
    const fixture = new Fixture()
    fixture.held = true
    for (const [id, state] of [
      [1, 'deleting'],
      [2, 'deleting'],
      [3, 'deleting'],
    ] as const) {
      fixture.states.set(id, state)
      fixture.deletes.add(disk, id)
    }
    await settle()
    fixture.states.set(2, 'current')
    fixture.states.delete(3)
    fixture.held = false
    fixture.deletes.resume()
    await settle()
    expect(fixture.given).to.deep.equal([1])
    expect(fixture.pendingAtLook).to.equal(true)
    for (const id of [1, 2, 3]) expect(fixture.deletes.pending(disk, id)).to.equal(false)
  })

  it('rechecks orphans, and blocks copies of them meanwhile', async () => {
    const fixture = new Fixture()
    fixture.orphans.add(11)
    fixture.deletes.addOrphans(disk, [11, 12])
    await settle()
    expect(fixture.given).to.deep.equal([11])
    expect(fixture.pendingAtLook).to.equal(true)
    expect(fixture.deletes.pending(disk, 12)).to.equal(false)
    expect(fixture.ended).to.deep.equal([11, 12])
  })

  it('wait while the replica is still needed, without blocking others', async () => {
    const fixture = new Fixture()
    fixture.needed.add(1)
    for (const id of [1, 2]) {
      fixture.states.set(id, 'deleting')
      fixture.deletes.add(disk, id)
    }
    await settle()
    expect(fixture.given).to.deep.equal([2])
    for (const ring of fixture.timers.splice(0)) ring()
    await settle()
    expect(fixture.given).to.deep.equal([2])
    fixture.needed.clear()
    for (const ring of fixture.timers.splice(0)) ring()
    await settle()
    expect(fixture.given).to.deep.equal([2, 1])
  })

  it('are retried when the node was too busy, for orphans too', async () => {
    const fixture = new Fixture()
    fixture.refusals.push(new StoreError('OVERLOADED', 'busy'), new StoreError('TIMEOUT', 'slow'))
    fixture.states.set(1, 'deleting')
    fixture.orphans.add(11)
    fixture.deletes.add(disk, 1)
    await settle()
    fixture.deletes.addOrphans(disk, [11])
    for (let rings = 0; rings < 3; rings++) {
      for (const ring of fixture.timers.splice(0)) ring()
      await settle()
    }
    expect(fixture.given.sort((a, b) => a - b)).to.deep.equal([1, 11])
  })

  it('of orphans are retried after the stream broke, because the node does not report them again', async () => {
    const fixture = new Fixture()
    fixture.refusals.push(new StoreError('UNAVAILABLE', 'the stream broke'))
    fixture.orphans.add(11)
    fixture.deletes.addOrphans(disk, [11])
    await settle()
    for (const ring of fixture.timers.splice(0)) ring()
    await settle()
    expect(fixture.given).to.deep.equal([11])
  })

  it('are committed in entries that touch at most 4,096 records, however many replicas there are', async () => {
    const fixture = new Fixture()
    fixture.held = true
    for (let id = 1; id <= 1500; id++) {
      fixture.states.set(id, 'deleting')
      fixture.deletes.add(disk, id)
    }
    fixture.held = false
    fixture.deletes.resume()
    while (fixture.deletes.pending(disk, 1500)) await settle()
    expect(fixture.noted.reduce((sum, count) => sum + count, 0)).to.equal(1500)
    // The chunk record, one record per disk, and the entry in the under-replicated index.
    expect(Math.max(...fixture.noted) * (limits.replicasMax + 2)).to.be.at.most(4096)
  })

  it('for a down node take no queue space from the others', async () => {
    const fixture = new Fixture()
    for (let id = 1; id <= pendingMax; id++) fixture.deletes.add(disk + 1, id)
    await settle()
    fixture.states.set(1, 'deleting')
    fixture.deletes.add(disk, 1)
    await settle()
    expect(fixture.given).to.deep.equal([1])
  })

  it('of orphans wait for a down node until it is fenced', async () => {
    const fixture = new Fixture()
    const ids = Array.from({ length: pendingMax }, (_, i) => i + 1)
    fixture.deletes.addOrphans(disk + 1, ids)
    await settle()
    expect(fixture.deletes.pending(disk + 1, 1)).to.equal(true)
    fixture.fenced.add(disk + 1)
    fixture.deletes.wake(disk + 1)
    await settle()
    fixture.states.set(1, 'deleting')
    fixture.deletes.add(disk, 1)
    await settle()
    expect(fixture.given).to.deep.equal([1])
  })

  it('rescans a disk that did not fit in the queue once there is room', async () => {
    const fixture = new Fixture()
    for (let id = 1; id <= pendingMax + 10; id++) fixture.deletes.add(disk, id)
    expect(fixture.deletes.pending(disk, pendingMax + 10)).to.equal(false)
    expect(fixture.walks).to.deep.equal([])
    while (fixture.deletes.pending(disk, pendingMax)) await settle()
    expect(fixture.walks).to.deep.equal([disk])
  })
})
