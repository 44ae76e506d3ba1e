/** A `holdfast server --single` with 41 objects, whose stopped disk is damaged and started again. */

import { cpSync, rmSync } from 'node:fs'
import { expect } from 'chai'
import { filesOf } from '../disk/file-damage.ts'
import { content } from '../disk/world.ts'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

export const objects: ReadonlyMap<string, Uint8Array> = new Map(
  Array.from({ length: 41 }, (_, i) => [`key-${i}`, content(i + 1, i % 6 === 0 ? 2_200_000 : 6000 + i)]),
)

/** The last objects are put together, so that they can share a group. */
export async function startFilled(machine: TestMachine): Promise<void> {
  await machine.start(['--init', '--single'], { HOLDFAST_BUCKETS: 'photos' })
  const all = [...objects]
  await machine.withStore(async (store) => {
    for (const [name, bytes] of all.slice(0, -4)) await store.put('photos', name, bytes)
    await until(
      'a spare extent exists',
      () => filesOf(machine.disk).filter((file) => file.startsWith('extent-')).length > 2,
      20_000,
    )
    await Promise.all(all.slice(-4).map(([name, bytes]) => store.put('photos', name, bytes)))
  })
}

/** Copies the directories of a stopped machine. Returns a function that puts them back. */
export function saveDirectories({ dir, disk }: TestMachine): () => void {
  const copy = (from: string, to: string): void => {
    rmSync(to, { recursive: true, force: true })
    cpSync(from, to, { recursive: true })
  }
  for (const path of [dir, disk]) copy(path, `${path}.saved`)
  return () => {
    for (const path of [dir, disk]) copy(`${path}.saved`, path)
  }
}

/** Every object but those in `hit` is intact, the disk takes puts, and the status counts exactly what is lost. */
export function expectOnlyLost(machine: TestMachine, hit: readonly string[]): Promise<void> {
  return machine.withStore(async (store) => {
    let lost = 0
    const check = async ([name, bytes]: [string, Uint8Array]): Promise<void> => {
      try {
        const found = await store.get('photos', name, { timeoutMs: hit.includes(name) ? 5000 : 60_000 })
        expect(Buffer.compare(await found.bytes(), bytes), name).to.equal(0)
      } catch (error) {
        if (!hit.includes(name) || (error as Error).name === 'AssertionError') throw error
        lost++
      }
    }
    await Promise.all([...objects].map(check))
    await store.put('photos', 'later', content(99, 50_000))
    const isReported = async (): Promise<true> => {
      const { verdict, chunks, codes } = await store.admin.status()
      const text = JSON.stringify(codes)
      expect([verdict, chunks.lost], text).to.eql([lost === 0 ? 'healthy' : 'data-lost', lost])
      expect(text).not.to.match(/DISK_FAILED|replace|empty/)
      return true
    }
    await until('the status is right', isReported, 20_000)
  })
}
