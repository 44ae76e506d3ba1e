/**
 * The engine on a real, full filesystem. Puts are rejected, everything else works, space is reclaimed automatically,
 * and nothing acknowledged is lost, even across a restart.
 */

import { expect } from 'chai'
import { cp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '../../../src/main/index.ts'
import { runInspect } from '../../../src/main/commands/storage-tools.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { fillUntil, type SmallFilesystem, smallFilesystem } from '../../support/disk/damage.ts'
import { content, get, put } from '../../support/disk/world.ts'
import { expectWhole } from '../../support/fsck.ts'
import { until } from '../../support/processes.ts'
import { openRealDisk } from '../../support/disk/real-engine.ts'
import { codeOf } from '../../support/outcomes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 1 << 20
const chunkBytes = 300_000
const options = {
  extentBytes: 4 * MiB,
  extentStepBytes: MiB / 4,
  reserveBytes: 6 * MiB,
  // After a restart, compaction gains the unused ends of small extents, and a put that waited would get them.
  spaceWaitMs: 0,
  compaction: { liveRatio: 0.8, bytesPerSecond: 256 * MiB, idleMs: 200 },
}

const tried = await smallFilesystem(1)
await tried?.remove()

requires({ 'permission to mount': tried !== undefined }).describe('real disk: a full filesystem', () => {
  let small: SmallFilesystem
  let disk: DiskEngine
  const held = new Set<number>()

  before(async () => {
    small = (await smallFilesystem(64)) as SmallFilesystem
    disk = await openRealDisk(small.directory, options)
  })

  after(async () => {
    await disk?.close()
    await small?.remove()
  })

  /** Puts until the disk is full, and returns the number of stored chunks. */
  async function fill(from: number): Promise<number> {
    for (let id = from; ; id++) {
      const code = await codeOf(put(disk, id, content(id, chunkBytes)))
      if (code === 'NO_SPACE') return id - from
      expect(code).to.equal('none')
      held.add(id)
    }
  }

  async function expectHeld(): Promise<void> {
    const { ids } = await disk.list(0, 1_000_000, 100_000)
    expect(ids).to.deep.equal([...held].sort((a, b) => a - b))
    for (const id of ids)
      expect(Buffer.compare(await get(disk, id), content(id, chunkBytes)), `chunk ${id}`).to.equal(0)
  }

  async function deleteEverySecond(): Promise<void> {
    const victims = [...held].filter((_, i) => i % 2 === 0)
    for (const id of victims) {
      await disk.delete([id])
      held.delete(id)
    }
  }

  async function untilUsable(): Promise<void> {
    await until('what was deleted can be used again', () => disk.status().freeForNewBytes > 16 * MiB, 60_000)
  }

  it('rejects puts with NO_SPACE, keeps serving reads, and restarts while full', async () => {
    expect(await fill(1)).to.be.greaterThan(100)
    await expectHeld()
    await disk.close()
    disk = await openRealDisk(small.directory, options)
    expect(await codeOf(put(disk, 9000, content(1, chunkBytes)))).to.equal('NO_SPACE')
    await expectHeld()
  })

  it('accepts deletes, compacts, and then accepts puts again', async () => {
    await deleteEverySecond()
    await until(
      'a put is taken again',
      async () => (await codeOf(put(disk, 5000, content(5000, chunkBytes)))) === 'none',
    )
    held.add(5000)
    await untilUsable()
    expect(await fill(6000)).to.be.greaterThan(30)
    await expectHeld()
  })

  it('survives another program filling the filesystem: puts fail with a typed error, and nothing is lost', async () => {
    // Frees space for the other program to take. Otherwise the disk would still be full after its file is removed.
    await deleteEverySecond()
    await untilUsable()
    const others = await fillUntil(small.directory, 0)
    await expectHeld()
    // If the index hit ENOSPC, the disk rejects writes until it is reopened. Otherwise it is only full.
    const refused = ['NO_SPACE', 'DISK_FAILED']
    // Compaction may free space for a few more puts.
    let next = 9001
    await until('a put is refused', async () => {
      const code = await codeOf(put(disk, next, content(next, chunkBytes)))
      if (code === 'none') held.add(next++)
      return refused.includes(code)
    })
    await expectHeld()
    const victim = [...held][0] as number
    const code = await codeOf(disk.delete([victim]))
    if (code === 'none') held.delete(victim)
    else expect(code).to.be.oneOf(refused)
    await disk.close()
    disk = await openRealDisk(small.directory, options)
    if (code !== 'none' && (await disk.missing([victim])).length > 0) held.delete(victim)
    // A put that a failing disk refuses may have reached its log.
    if ((await disk.missing([next])).length === 0) held.add(next)
    await expectHeld()
    expect(disk.status().state).to.equal('ok')
    await rm(others)
    await until('a put is taken', async () => (await codeOf(put(disk, next, content(next, chunkBytes)))) === 'none')
    held.add(next)
    await expectHeld()
  })

  it('can be inspected while full, and reports a lack of space for temporary files', async () => {
    await disk.close()
    await fillUntil(small.directory, 0)
    let shown = ''
    await runInspect(small.directory, {}, (text) => (shown += text))
    expect(shown).to.match(/\nsound/)
    const { TMPDIR: usual = tmpdir() } = process.env
    process.env['TMPDIR'] = small.directory
    const looking = runInspect(small.directory, {}, () => undefined)
    const refused = await looking.then(undefined, (error: unknown) => error)
    process.env['TMPDIR'] = usual
    expect(refused).to.include({ code: 'NO_SPACE' })
    expect(String(refused)).to.include('set TMPDIR')
  })
})

describe('real disk: a filesystem that others filled after a crash', () => {
  it('has space to replay a long write-ahead log of the index', async () => {
    const small = (await smallFilesystem(256)) as SmallFilesystem
    const [before, after] = [join(small.directory, 'before'), join(small.directory, 'after')]
    const large = { extentBytes: 16 * MiB, extentStepBytes: 4 * MiB, reserveBytes: 64 * MiB }
    const ids = Array.from({ length: 5000 }, (_, i) => i + 1)
    try {
      const disk = await openRealDisk(before, large)
      for (let at = 0; at < ids.length; at += 100)
        await Promise.all(ids.slice(at, at + 100).map((id) => put(disk, id, content(id, 1500))))
      // The copy is what a killed process would leave.
      await cp(before, after, { recursive: true })
      await disk.close()
      await rm(before, { recursive: true })
      await fillUntil(small.directory, 0)
      const again = await openRealDisk(after, large)
      expect(again.clean).to.equal(false)
      expect(await again.missing(ids)).to.deep.equal([])
      expect(await codeOf(again.delete([1]))).to.equal('none')
      await again.close()
      expect(again.status().state).to.equal('ok')
    } finally {
      await small.remove()
    }
  })
})

describe('real processes: a storage node on a filesystem that others filled', () => {
  it('starts, serves reads and deletes, rejects puts, and accepts them again when space is free', async () => {
    const small = (await smallFilesystem(256)) as SmallFilesystem
    const directories = { s1: join(small.directory, 's1') }
    const cluster = await TestCluster.start({ meta: 1, storage: 1, directories })
    const store = await connect({ meta: cluster.meta, retryMs: 1000 })
    const body = content(1, 3 * MiB)
    const tryPut = (key: string): Promise<string> => codeOf(store.put('full', key, body, { replicas: 1 }))
    try {
      await store.buckets.create('full')
      for (const key of ['a', 'b', 'c']) expect(await tryPut(key)).to.equal('none')
      for (const [key, signal] of [
        ['a', 'SIGKILL'],
        ['b', 'SIGTERM'],
      ] as const) {
        await cluster.kill('s1', signal)
        const others = await fillUntil(small.directory, 0)
        cluster.startNode('s1')
        await cluster.untilUp()
        const object = await store.get('full', 'c')
        expect(Buffer.compare(await object.bytes(), body)).to.equal(0)
        await until('a put is refused', async () => (await tryPut('new')) === 'NO_SPACE')
        await expectWhole(cluster, 1)
        await store.delete('full', key)
        await rm(others)
        await until('a put is taken', async () => (await tryPut('new')) === 'none')
      }
      await expectWhole(cluster, 1)
    } finally {
      await store.close()
      await cluster.stop()
      await small.remove()
    }
  })
})
