/** Scans of the chunks of a disk do not block other work, and find dropped chunks again. */

import { expect } from 'chai'
import { RepairQueue } from '../../../../src/core/repair/queue.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import { DiskScan } from '../../../../src/meta/control/repair/disk-scan.ts'
import { LeaderContext } from '../../../../src/meta/control/runtime/leader-context.ts'
import { allDisks } from '../../../../src/meta/state/queries.ts'
import { ManualClock } from '../../../support/fakes/manual-clock.ts'
import { turns } from '../../../support/turns.ts'
import { ControlWorld } from '../world.ts'

function nothing(): void {
  return undefined
}

/** A leader context in which each disk lists chunks 1 to `chunks`. `read` is called for each entry that is read. */
function contextWith(clock: ManualClock, chunks: number, read: (disk: number) => void): LeaderContext {
  const log = { debug: nothing, info: nothing, warn: nothing, error: nothing, with: () => log }
  async function* scanDisk(disk: number, from: number, limit: number): AsyncGenerator<{ chunk: number }> {
    for (let chunk = Math.max(1, from); chunk <= chunks && chunk < Math.max(1, from) + limit; chunk++) {
      read(disk)
      yield { chunk }
    }
  }
  const deps = { machine: { queries: { scanDisk } }, replicator: {} }
  return new LeaderContext(1, { log, clock } as never, deps as never, {} as never)
}

const idle = {
  reading: () => ({ isStale: () => false, end: nothing }),
  visit: nothing,
  sliceDone: nothing,
  overflowed: () => undefined,
  isFullFor: () => false,
  room: () => true,
  disks: () => [1, 2, 3, 4],
  isReporting: () => false,
}

describe('controllers: disk scans', () => {
  for (const [machine, entryMs, turnEntriesMax] of [
    ['on which no time passes', 0, 3000],
    ['that is slow', 0.05, 128],
  ] as const) {
    it(`visit each chunk once, keep none that was read, and let others run, on a machine ${machine}`, async () => {
      const clock = new ManualClock()
      const chunks = 20_000
      const seen: number[] = []
      let read = 0
      let kept = 0
      const scan = new DiskScan(
        contextWith(clock, chunks, () => read++),
        {
          ...idle,
          visit: (_disk, chunk) => {
            kept = Math.max(kept, read - seen.push(chunk))
            if (entryMs > 0) clock.advance(entryMs)
          },
        },
      )
      scan.add(1, true)
      for (let before = 0; !scan.complete; before = seen.length, clock.advance(0)) {
        await turns(1)
        expect(seen.length - before).to.be.within(1, turnEntriesMax)
      }
      expect(seen).to.deep.equal(Array.from({ length: chunks }, (_, i) => i + 1))
      expect(kept).to.equal(0)
    })
  }

  for (const urgent of [true, false]) {
    it(`are repeated after a failed read, ${urgent ? 'urgent' : 'calm'} ones`, async () => {
      const clock = new ManualClock()
      const seen = new Set<number>()
      let read = 0
      const failOnce = (): void => {
        if (++read === 700) throw new StoreError('IO', 'too many open files')
      }
      const scan = new DiskScan(contextWith(clock, 1000, failOnce), {
        ...idle,
        visit: (_disk, chunk) => void seen.add(chunk),
      })
      scan.add(1, urgent)
      for (; !scan.complete; clock.advance(1000)) await turns(1)
      expect(seen.size).to.equal(1000)
    })
  }

  for (const [first, second] of [
    [true, true],
    [false, false],
    [false, true],
  ] as const) {
    it(`read each chunk once after a second request, when urgent is ${first} and then ${second}`, async () => {
      const clock = new ManualClock()
      const seen: number[] = []
      const scan: DiskScan = new DiskScan(contextWith(clock, 20_000, nothing), {
        ...idle,
        visit: (_disk, chunk) => {
          if (seen.push(chunk) === 1000) scan.add(1, second)
        },
      })
      scan.add(1, first)
      for (; !scan.complete; clock.advance(0)) await turns(1)
      expect(new Set(seen.slice(1000)).size).to.equal(20_000)
      expect(seen.length).to.be.below(30_000)
    })
  }

  it('wait for the report of a disk, and scan other disks meanwhile', async () => {
    const clock = new ManualClock()
    const walked: number[] = []
    let reporting = 1
    const term = contextWith(clock, 2000, (disk) => walked.push(disk))
    const scan = new DiskScan(term, { ...idle, isReporting: (disk) => disk === reporting })
    const pass = async (): Promise<unknown[]> => {
      walked.length = 0
      for (let seconds = 0; seconds < 10; seconds++, clock.advance(1000)) await turns(1)
      return [...[1, 2].map((disk) => walked.filter((one) => one === disk).length), scan.complete, scan.sawAll]
    }
    scan.addAll([1, 2])
    expect(await pass()).to.eql([512, 2000, false, false])
    reporting = 0
    expect(await pass()).to.eql([2000, 0, true, true])
  })

  it('finish although a disk reports again during each attempt', async () => {
    const clock = new ManualClock()
    let isReporting = false
    const term = contextWith(clock, 2000, (disk) => (isReporting ||= disk === allDisks))
    const scan = new DiskScan(term, { ...idle, isReporting: () => isReporting })
    scan.addAll([1, 2, 3, 4])
    for (let seconds = 0; seconds < 20; seconds++, clock.advance(1000)) {
      await turns(1)
      isReporting = false
    }
    expect(scan.sawAll).to.equal(true)
  })

  it('read a dead disk first, and then each chunk once for all other disks', async () => {
    const clock = new ManualClock()
    const counts = new Map<number, number>()
    const scan = new DiskScan(
      contextWith(clock, 2000, (disk) => counts.set(disk, (counts.get(disk) ?? 0) + 1)),
      idle,
    )
    scan.addAll([4, 1, 2, 3], (disk) => disk === 4)
    for (; !scan.sawAll; clock.advance(0)) await turns(1)
    expect([...counts]).to.eql([
      [4, 2000],
      [1, 512],
      [allDisks, 2000],
    ])
  })

  for (const lastCopyEvery of [1, 3]) {
    it(`refill a small queue in linear time, last replicas first, with one in ${lastCopyEvery}`, async () => {
      const clock = new ManualClock()
      const chunks = 30_000
      const classOf = (chunk: number) => (chunk % lastCopyEvery === 0 ? 'last-copy' : 'degraded')
      const left = new Set(Array.from({ length: chunks }, (_, i) => i + 1))
      const queue = new RepairQueue({} as never, 2000)
      let read = 0
      const scan = new DiskScan(
        contextWith(clock, chunks, () => read++),
        {
          ...idle,
          visit: (_disk, chunk) => {
            if (left.has(chunk))
              queue.put(chunk, { class: classOf(chunk), sinceMs: 0, readyMs: 0, facts: 0, kind: 'a' })
          },
          overflowed: () => queue.takeOverflow(),
          room: () => queue.fill < 0.5,
          isFullFor: (need) => queue.fill >= 0.9 && !queue.hasLessUrgent(need),
        },
      )
      for (scan.add(1, true); !scan.complete; clock.advance(1000)) {
        for (let before = -1; read > before; await turns(2)) {
          before = read
          clock.advance(0)
        }
        const hasDegraded = queue.count('degraded') > 0
        for (const chunk of left) {
          if (queue.get(chunk) === undefined) continue
          queue.drop(chunk)
          left.delete(chunk)
        }
        if (hasDegraded) expect([...left].some((chunk) => classOf(chunk) === 'last-copy')).to.equal(false)
      }
      expect(left.size).to.equal(0)
      expect(read).to.be.below(7 * chunks)
    })
  }

  it('find a chunk beyond the cursor of a rescan that became a last replica', async () => {
    const clock = new ManualClock()
    const queue = new RepairQueue({} as never, 2000)
    let read = 0
    let lastCopy = 0
    const scan = new DiskScan(
      contextWith(clock, 10_000, () => read++),
      {
        ...idle,
        visit: (_disk, chunk) => {
          const need = chunk === lastCopy ? 'last-copy' : 'degraded'
          queue.put(chunk, { class: need, sinceMs: 0, readyMs: 0, facts: 0, kind: 'a' })
        },
        overflowed: () => queue.takeOverflow(),
        room: () => queue.fill < 0.5,
        isFullFor: (need) => queue.fill >= 0.9 && !queue.hasLessUrgent(need),
      },
    )
    const settle = async (): Promise<void> => {
      for (let before = -1; read > before; await turns(2)) {
        before = read
        clock.advance(0)
      }
    }
    scan.add(1, true)
    await settle()
    for (let chunk = 1; chunk <= 2000; chunk++) queue.drop(chunk)
    lastCopy = 9000
    clock.advance(1000)
    await settle()
    expect(queue.size).to.be.above(1800)
    expect(queue.count('last-copy')).to.equal(0)
    scan.reconsiderLeftOut()
    await settle()
    expect(queue.count('last-copy')).to.equal(1)
    expect(scan.complete).to.equal(false)
  })

  it('rescan one disk for chunks that were dropped from a full queue, once it has room', async () => {
    const clock = new ManualClock()
    const walked: number[] = []
    const term = contextWith(clock, 1, (disk) => walked.push(disk))
    let hasRoom = false
    const scan = new DiskScan(term, { ...idle, room: () => hasRoom })
    const pass = async (): Promise<void> => {
      clock.advance(1000)
      await turns(10)
    }
    for (const disk of [1, 2, 3]) scan.add(disk, false)
    await pass()
    expect(scan.complete).to.equal(true)
    // All were on disk 3, which is gone.
    const isGone = (disk: number): boolean => disk === 3
    scan.leftOut([1, 3], isGone)
    scan.leftOut([2, 3], isGone)
    expect(scan.complete).to.equal(false)
    await pass()
    expect(walked).to.deep.equal([1, 2, 3])
    hasRoom = true
    await pass()
    expect(walked).to.deep.equal([1, 2, 3, 3])
    expect(scan.complete).to.equal(true)
  })
})

describe('controllers: the scan of all chunks', () => {
  let world: ControlWorld

  afterEach(() => world.stopWithoutErrors())

  it('finds a misplaced chunk and a pending deletion among many chunks after an election', async () => {
    world = await ControlWorld.make(['a', 'b', 'c', 'a'])
    const lease = await world.lease()
    for (let i = 0; i < 600; i++) await world.chunk(lease, i, 4, [1, 2, 3, 4])
    world.resign()
    const misplaced = await world.chunk(lease, 600, 2, [1, 4])
    const deleted = await world.chunk(lease, 601, 2, [2, 3])
    await world.propose({ kind: 'expireLease', id: lease })
    await world.propose({ kind: 'unpinChunk', chunk: deleted })
    await world.propose({ kind: 'reclaim', graceMs: 0, chunks: [deleted] })
    expect((await world.machine.queries.chunk(deleted))?.replicas[0]?.state).to.equal('deleting')
    world.back()
    for (const node of world.nodes) node.attach()
    await world.until('moved', () => world.copied.includes(misplaced))
    await world.until('deleted', () => [2, 3].every((node) => !world.node(node).chunks.has(deleted)))
  })
})
