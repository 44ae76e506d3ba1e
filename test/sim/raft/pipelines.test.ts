/**
 * The real Raft pipelines in isolation: messages wait for the disk, and the log is compacted only below the synced
 * state. The Raft simulator has its own pipelines, which follow the same order.
 */

import { expect } from 'chai'
import type { AppendTask } from '../../../src/core/raft/ready.ts'
import { simMetrics } from '../../../src/sim/world/sinks.ts'
import type { Entry, HardState } from '../../../src/core/raft/types.ts'
import { type PipelineHost, Pipelines } from '../../../src/meta/raft/pipelines.ts'

describe('sim: pipelines of a meta node', () => {
  it('compact the log only below the synced state', () => {
    const compacted: number[] = []
    let durable = 3
    const host = {
      env: { metrics: simMetrics, clock: { monotonicMs: () => 0 } },
      core: {
        view: { applied: 100 },
        log: { baseIndex: 0, term: () => 1, configAt: () => ({ index: 1 }) },
        slowestMatch: () => 100,
        compacted: (index: number) => compacted.push(index),
      },
      store: { bytes: 0, watermarkBehind: false, compact: async () => {} },
      machine: { durableIndex: () => durable },
      limits: { compactEntries: 10, compactBytes: 1000, trailingEntries: 0 },
      installing: () => false,
      lowSpace: () => false,
      snapshotsReached: () => 100,
      retainedAfter: () => 100,
    }
    const lanes = new Pipelines(host as unknown as PipelineHost)
    lanes.tick()
    expect(compacted).to.deep.equal([])
    durable = 60
    lanes.tick()
    expect(compacted).to.deep.equal([60])
  })

  /** Runs one append task on disks that complete on demand. Returns the events in order. */
  async function order(entries: readonly Entry[], hardState: HardState | undefined): Promise<string[]> {
    const seen: string[] = []
    const disk = async (what: string): Promise<void> => {
      seen.push(`${what} begins`)
      for (let turn = 0; turn < 5; turn++) await Promise.resolve()
      seen.push(`${what} ends`)
    }
    const host = {
      env: { metrics: simMetrics, clock: { monotonicMs: () => 0 } },
      slots: { save: () => disk('slot') },
      store: { append: () => disk('batch'), note: () => disk('note'), watermarkBehind: false },
      core: { appendDone: () => seen.push('done') },
      transport: { queue: () => seen.push('sent') },
      failed: () => false,
      pump: () => {},
      fatal: (error: unknown) => seen.push(String(error)),
    }
    const lanes = new Pipelines(host as unknown as PipelineHost)
    const task = { seq: 1, truncateFrom: undefined, entries, hardState, commit: 0, mustSync: true, sendAfter: [] }
    const append: AppendTask = task
    lanes.carryOut({ send: [], append, apply: undefined, fetches: [], snapshots: [], reads: [], droppedReads: [] })
    await lanes.drain()
    return seen
  }

  it('write the hard state, then the batch, then acknowledge the append', async () => {
    const entries: Entry[] = [{ index: 2, term: 3, type: 'noop', payload: new Uint8Array(0) }]
    const batch = ['batch begins', 'batch ends', 'done', 'sent']
    expect(await order(entries, undefined)).to.deep.equal(batch)
    expect(await order(entries, { term: 3, vote: '' })).to.deep.equal(['slot begins', 'slot ends', ...batch])
  })

  it('send a vote only after the hard state is written', async () => {
    const seen = await order([], { term: 3, vote: 'b' })
    expect(seen.slice(0, 2)).to.deep.equal(['slot begins', 'slot ends'])
    expect(seen.filter((what) => what === 'done' || what === 'sent')).to.deep.equal(['done', 'sent'])
  })
})
