/** Watches the status of `holdfast server` machines while they restart. */

import { expect } from 'chai'
import type { ClusterStatus } from '../../../src/main/index.ts'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

export function fill(machine: TestMachine, objects: number): Promise<void> {
  return machine.withStore(async (store) => {
    await store.buckets.create('filled')
    let next = 0
    const write = async (): Promise<void> => {
      while (next < objects) await store.put('filled', `key-${next++}`, 'some text', { write: 'all' })
    }
    await Promise.all(Array.from({ length: 200 }, write))
  })
}

/** Resolves to every status seen during `restart`. None may report a loss or a copy. */
export function expectCleanRestart(machine: TestMachine, restart: () => Promise<unknown>): Promise<ClusterStatus[]> {
  return machine.withStore(async (store) => {
    const seen: ClusterStatus[] = []
    let isOver = false
    const watch = until('the restart is over', async () => {
      if (!isOver) seen.push(await store.admin.status({ timeoutMs: 1000 }))
      return isOver
    })
    await Promise.all([watch, restart().finally(() => (isOver = true))])
    expect(seen).not.to.eql([])
    for (const { chunks, repair, summary } of seen) expect([chunks.lost, repair.repaired], summary).to.eql([0, 0])
    expect((await store.admin.fsck()).verdict).to.equal('whole')
    return seen
  })
}
