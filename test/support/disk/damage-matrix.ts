/** Damages one file of a used disk at a time, on the real drivers. Only a chunk whose own bytes were hit may be lost. */

import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { ManualClock } from '../fakes/manual-clock.ts'
import { corruptionDirectory } from '../metadata/corruption.ts'
import { until } from '../processes.ts'
import { applyDamage, type FileDamage, filesOf } from './file-damage.ts'
import { realDeps } from './real-engine.ts'
import { content, get, put } from './world.ts'

type Stop = 'kill' | 'clean stop'

const cluster = 'a'.repeat(32)
const sizes = [100, 70_000, 3000, 20_000, 90_000, 9000, 500, 80_000, 700, 5000, 300, 30_000, 200, 400]
const contents = new Map(sizes.map((size, i) => [i + 1, content(i + 1, size)]))

/** The clock stands still, so no watermark or checkpoint follows the last put. */
async function open(path: string, clock = new ManualClock()): Promise<DiskEngine> {
  const options = { path, nodeId: 's1', extentBytes: 256 << 10, reserveBytes: 0, arenaBytes: 512 << 10 }
  return openDisk({ ...(await realDeps(path)), entropy: createNodeEntropy(), clock }, options)
}

/** Leaves index tables, tombstones, recycled extents, shared groups and, after a kill, records that only the log has. */
async function makeDisk(live: string, copy: string, stop: Stop): Promise<void> {
  const clock = new ManualClock()
  let disk = await open(live)
  const store = (...ids: number[]) => Promise.all(ids.map((id) => put(disk, id, contents.get(id)!)))
  await disk.adopt(cluster, 's1', 3, 5)
  await store(1, 2, 3, 4, 5)
  await disk.close()
  disk = await open(live, clock)
  const deleted = Array.from({ length: 9 }, (_, i) => 50 + i)
  for (const id of deleted) await put(disk, id, content(id, 100_000))
  await store(6, 7)
  await disk.delete(deleted)
  await until('the emptied extents are recycled', () => {
    clock.advance(1000)
    const files = filesOf(live)
    return files.includes('probe') && !files.some((file) => /^extent-0+[2-5]\./.test(file))
  })
  for (const ids of [[8], [9, 10, 11], [12], [13, 14]]) await store(...ids)
  if (stop === 'clean stop') await disk.close()
  // Background work may rename a file during the copy.
  await until('the files are copied', () => {
    replace(live, copy)
    return filesOf(live).join() === filesOf(copy).join()
  })
  await disk.close()
}

function replace(from: string, to: string): void {
  rmSync(to, { recursive: true, force: true })
  cpSync(from, to, { recursive: true })
}

async function expectServed(disk: DiskEngine, wanted: typeof contents, hit: readonly number[]): Promise<void> {
  for (const [id, bytes] of wanted) {
    const found = await get(disk, id).catch((error: unknown) => {
      if (!hit.includes(id) || !isStoreError(error)) throw error
    })
    if (found) expect(Buffer.compare(found, bytes), `chunk ${id}`).to.equal(0)
    else expect(await disk.missing([id]), 'the report to the leader').to.eql([id])
  }
  expect(disk.status().state).to.equal('ok')
  expect([disk.clusterId, disk.clusterIncarnation]).to.eql([cluster, 3])
}

async function survive(source: string, path: string, damage: FileDamage): Promise<void> {
  replace(source, path)
  const hit = await applyDamage(path, damage, contents)
  const wanted = new Map(contents)
  for (const id of [100, 101]) {
    const disk = await open(path)
    try {
      wanted.set(id, content(id, 120_000))
      await put(disk, id, wanted.get(id)!)
      await expectServed(disk, wanted, hit)
    } finally {
      await disk.close()
    }
  }
  for (const name of ['identity', 'identity.copy'])
    expect(readFileSync(join(path, name), 'utf8')).to.equal(readFileSync(join(source, name), 'utf8'))
  expect(filesOf(path).filter((file) => /^extent.*log$/.test(file))).to.eql([])
}

/** Fails with every damage that the disk did not survive. */
export async function expectDamagesSurvived(stop: Stop, choose: (disk: string) => FileDamage[]): Promise<void> {
  const base = mkdtempSync(join(corruptionDirectory, 'holdfast-damage-'))
  try {
    const source = join(base, 'source')
    await makeDisk(join(base, 'live'), source, stop)
    const damages = choose(source)
    expect(damages.map(({ kind }) => kind)).to.include.members(['spare extent-N.dat: emptied', 'index/N.ldb: missing'])
    const failures: string[] = []
    for (const damage of damages) {
      await survive(source, join(base, 'work'), damage).catch((error: unknown) => {
        failures.push(`${damage.title}: ${String(error)}`)
      })
    }
    expect(failures.length, `of ${damages.length}:\n${failures.join('\n')}\n`).to.equal(0)
  } finally {
    rmSync(base, { recursive: true, force: true })
  }
}
