/** The order in which claims yield, and the garbage of open leases (docs/RULES.md, rules 1 and 27). */

import { expect } from 'chai'
import type { MetaConfig } from '../../../../src/config/types.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { fixed } from '../../../../src/base/schema.ts'
import { placeOrWait } from '../../../../src/meta/control/space/waiting-writers.ts'
import { leaseSpan } from '../../../../src/model/ids.ts'
import { limits } from '../../../../src/model/limits.ts'
import { hex } from '../fake-node.ts'
import { always, ControlWorld } from '../world.ts'

describe('claims on deleted data', () => {
  let world: ControlWorld

  async function start(config: Partial<MetaConfig> = {}, version = 4): Promise<void> {
    world = await ControlWorld.make(['a', 'b', 'c'], { gcGraceMs: 900_000, gcGraceYields: true, ...config }, 2)
    await world.propose({ kind: 'raiseVersion', version })
    await world.propose({ kind: 'createBucket', name: 'pets', commitId: hex(7) })
    await world.advance(10_000)
  }

  afterEach(() => world.stopWithoutErrors())

  /** Puts and deletes an object of one chunk. Its lease stays open. */
  async function deleted(key: string): Promise<number> {
    const [chunk = 0] = await world.put({ [key]: [[1, 2, 3]] }, undefined, 3)
    await world.commit([{ kind: 'delete', bucket: 'pets', key, condition: always }])
    return chunk
  }

  const isStored = (chunk: number): boolean => world.node(1).chunks.has(chunk)
  const fill = (): void => world.nodes.forEach((node) => (node.freeForNewBytes = 0))
  const refusalOf = (work: Promise<unknown>): Promise<string> => work.then(() => 'none', String)

  async function place(isBlocked: boolean): Promise<void> {
    const placed = refusalOf(placeOrWait(world.control.leader(), { copies: 3, waitsForSpace: true, isBlocked }))
    await world.advance(1000)
    await placed
  }

  function claim(kind: 'backup' | 'download', chunks: readonly number[]) {
    const manifests = new Set(chunks.map((chunk) => world.machine.points.chunk(chunk)?.commitId))
    const holder = { manifests, asked: 0, givenUp: 0 }
    world.control.leader().garbage.addClaim(kind, {
      covers: ({ manifest }) => manifests.has(manifest) && ++holder.asked > 0,
      giveUp: () => void holder.givenUp++,
    })
    return holder
  }

  it('yield in order: the grace period to a full disk, a backup to a replica, a download to a blocked put', async () => {
    await start()
    const chunks = [await deleted('read'), await deleted('saved'), await deleted('plain')]
    const holders = [claim('download', chunks.slice(0, 1)), claim('backup', chunks.slice(0, 2))]
    const usage = await world.control.leader().garbage.usage.read()
    // Three replicas of 1,000 bytes, each with its header.
    expect(usage).to.deep.equal({ due: 0, grace: 3144, undo: 0, backup: 3144, download: 3144, fixed: 0 })
    world.node(1).freeForNewBytes = 0
    await world.advance(1800)
    expect(chunks.map(isStored), 'short reads').to.deep.equal([true, true, true])
    await world.advance(3000)
    expect(chunks.map(isStored)).to.deep.equal([true, true, false])
    await place(false)
    expect(chunks.map(isStored)).to.deep.equal([true, false, false])
    await place(true)
    expect(chunks.map(isStored)).to.deep.equal([false, false, false])
    expect(holders.map(({ givenUp }) => givenUp)).to.deep.equal([1, 2])
  })

  for (const waitsForSpace of [true, false]) {
    const client = waitsForSpace ? 'a put' : "an older client's put"
    it(`keep a download if ${client} gets room on enough disks from a backup`, async () => {
      await start()
      const [read, saved] = [await deleted('read'), await deleted('saved')]
      const download = claim('download', [read])
      claim('backup', [saved])
      await world.advance(3000)
      const leaveRoom = async (): Promise<void> => {
        for (const node of world.nodes) node.freeForNewBytes = limits.chunkBytesMax - 500
        world.node(3).freeForNewBytes = 0
        await world.advance(5000)
        const placed = refusalOf(placeOrWait(world.control.leader(), { copies: 3, waitsForSpace }))
        await world.advance(1000)
        await placed
      }
      await leaveRoom()
      expect([isStored(read), isStored(saved), download.givenUp]).to.deep.equal([true, false, 0])
      await leaveRoom()
      expect([isStored(read), download.givenUp], 'nothing else is left').to.deep.equal([false, 1])
    })
  }

  it('are summed again soon after a delete, but not after other entries, if they are many', async () => {
    await start()
    for (let batch = 0; batch < 9; batch++) {
      const names = Array.from({ length: 60 }, (_, at) => `${batch}/${at}`)
      await world.put(Object.fromEntries(names.map((key) => [key, [[1]]])))
      await world.commit(names.map((key) => ({ kind: 'delete', bucket: 'pets', key, condition: always })))
    }
    await world.advance(3000)
    const { garbage } = world.control.leader()
    let asked = 0
    const covers = (): boolean => {
      // The rest after a survey depends on its duration.
      if (++asked === 1) world.clock.advance(100)
      return true
    }
    garbage.addClaim('backup', { covers, giveUp: () => undefined })
    expect((await garbage.usage.read()).backup).to.equal(540 * 1048)
    await world.put({ other: [[1]] })
    await world.advance(3000)
    await garbage.usage.read()
    expect(asked).to.equal(540)
    await deleted('last')
    await world.advance(100)
    const sums = Object.values(await garbage.usage.read())
    expect(sums.reduce((sum, bytes) => sum + bytes)).to.equal(543 * 1048)
  })

  it('make a writer wait for quiet disks only while the backup is intact', async () => {
    await start()
    const { backups } = world.control.leader().claims
    await backups.begin(hex(8))
    const [first, second] = [await deleted('first'), await deleted('second')]
    await world.advance(3000)
    const placeOnBusyDisks = async (): Promise<void> => {
      fill()
      for (const node of world.nodes) node.liveBytes += 8 * 2 ** 20
      await world.advance(1000)
      await place(false)
    }
    await placeOnBusyDisks()
    expect([first, second].map(isStored)).to.deep.equal([true, true])
    await backups.giveUp(world.machine.points.chunk(first)?.commitId ?? '', Number.MAX_SAFE_INTEGER)
    await placeOnBusyDisks()
    expect(isStored(second)).to.equal(false)
  })

  it('make a writer wait for a conversion only while the disks show its progress, if a backup can yield', async () => {
    await start()
    const [read, saved] = [await deleted('read'), await deleted('saved')]
    claim('download', [read])
    claim('backup', [saved])
    world.control.leader().erasure.hurry = () => true
    await world.advance(3000)
    fill()
    for (const node of world.nodes) node.liveBytes += 64 * 2 ** 20
    for (let second = 0; second < 6; second++) {
      for (const node of world.nodes) node.liveBytes -= 8 * 2 ** 20
      await world.advance(1000)
      await place(false)
    }
    expect([read, saved].map(isStored), 'while it frees space').to.deep.equal([true, true])
    await world.advance(4000)
    await place(false)
    expect([read, saved].map(isStored), 'after it has stalled').to.deep.equal([true, false])
    await world.advance(15_000)
    await place(true)
    expect(isStored(read), 'the download').to.equal(true)
  })

  it('yield to a drain, which stops before the other disks are full', async () => {
    await start()
    const saved = await deleted('saved')
    claim('backup', [saved])
    await world.put({ live: [[3]] })
    for (const node of world.nodes) node.freeForNewBytes = 12 * 2 ** 20
    await world.advance(5000)
    expect(isStored(saved)).to.equal(true)
    await world.propose({ kind: 'setMode', node: 's3', mode: 'draining' })
    await world.until('the backup has yielded', () => !isStored(saved))
  })

  it('never yield if the operator set the grace period', async () => {
    await start({ gcGraceYields: false })
    const chunk = await deleted('cat')
    fill()
    await world.advance(5000)
    await place(true)
    expect(isStored(chunk)).to.equal(true)
  })

  it('never yield while deletes are held', async () => {
    await start()
    const chunk = await deleted('cat')
    await world.propose({ kind: 'reserveChunkIds', above: chunk + 10 * leaseSpan })
    fill()
    await world.advance(5000)
    await place(true)
    expect(world.machine.points.chunk(chunk)?.references).to.equal(1)
  })

  it('never take the chunks of a copy, or of a write that may still commit', async () => {
    await start()
    const [chunk = 0] = await world.put({ cat: [[1]] })
    await world.commit([
      { kind: 'copy', fromBucket: 'pets', fromKey: 'cat', bucket: 'pets', key: 'twin', condition: always },
      { kind: 'delete', bucket: 'pets', key: 'cat', condition: always },
    ])
    for (const id of [chunk + 1, chunk + 2]) world.node(1).chunks.set(id, 'good')
    await world.propose({ kind: 'abandon', lease: chunk, chunks: [chunk, chunk + 2], uploads: [] })
    await world.propose({ kind: 'reclaim', graceMs: 0, chunks: [chunk] })
    expect(await world.copiesOf(chunk)).to.deep.equal(['s1'])
    world.control.leader().leases.abandoned(chunk)
    fill()
    await world.advance(5000)
    expect([chunk, chunk + 1, chunk + 2].map(isStored)).to.deep.equal([true, true, false])
    expect(await refusalOf(world.chunk(chunk, 1, 1, [1]))).to.equal('none')
    expect(await refusalOf(world.chunk(chunk, 2, 1, [1]))).to.include('FENCED')
  })

  it('cannot be abandoned through another lease', async () => {
    await start()
    const [lease, other] = [await world.lease(), await world.lease()]
    const reply = await world.propose({ kind: 'abandon', lease, chunks: [other], uploads: [] })
    expect(reply).to.include({ code: 'INVALID_ARGUMENT' })
  })

  it('are not asked about again until one ends, and hold up no other garbage', async () => {
    await start({ gcGraceMs: 2000 })
    const kept = await deleted('kept')
    const holder = claim('backup', [kept])
    await world.advance(3000)
    const { asked } = holder
    const later = await deleted('later')
    await world.advance(3000)
    expect([isStored(kept), isStored(later), holder.asked]).to.deep.equal([true, false, asked])
    holder.manifests.clear()
    world.control.leader().garbage.released()
    await world.advance(1000)
    expect(isStored(kept)).to.equal(false)
  })

  it('do not include an open lease, and a late commit cannot name the reclaimed chunk', async () => {
    await start({ gcGraceMs: 2000 })
    const chunk = await deleted('cat')
    await world.advance(3000)
    expect(world.machine.points.chunk(chunk)).to.equal(undefined)
    expect(await refusalOf(world.put({ cat: [[1, 2, 3]] }, chunk))).to.include('FENCED')
    await world.propose({ kind: 'expireLease', id: chunk })
    await world.advance(7000)
    expect(world.machine.points.records.get(keys.spentIds(chunk), fixed(128))).to.equal(undefined)
  })

  it('include an open lease below cluster version 4, but no second grace period after it', async () => {
    await start({}, 3)
    const chunk = await deleted('cat')
    fill()
    await world.advance(5000)
    expect(isStored(chunk)).to.equal(true)
    await world.propose({ kind: 'expireLease', id: chunk })
    await world.advance(1500)
    expect(isStored(chunk)).to.equal(false)
  })
})
