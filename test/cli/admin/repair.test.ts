/** `repair`, and the repair output of `status` and `chunk why`, against a fake leader. */

import { expect } from 'chai'
import type { FakeAdmin } from '../../sdk/fakes/admin.ts'
import { createFakeCluster, type FakeCluster } from '../../sdk/fakes/cluster.ts'
import { jsonOf, runOnFake, type Said } from '../../support/command-line.ts'

describe('repair commands', () => {
  let cluster: FakeCluster
  let fake: FakeAdmin

  beforeEach(async () => {
    cluster = await createFakeCluster(3)
    fake = cluster.meta.admin
  })

  const run = (...args: string[]): Promise<Said> => runOnFake(cluster, args)
  const json = (...args: string[]): Promise<Record<string, unknown>> => jsonOf(run(...args, '--json'))

  it('shows under-replicated chunks, running and blocked repairs, and the rate limit', async () => {
    fake.repair = {
      preset: 'balanced',
      rateMax: 200 * 2 ** 20,
      repair: {
        queue: { 'last-copy': 2, degraded: 9 },
        running: 1,
        parked: { 'no-target': 3 },
        bytesPerSecond: 2 ** 20,
        etaSeconds: 90,
      },
      copies: [{ chunk: 65_536, class: 'last-copy', from: 's1', to: 's2', runningMs: 2000 }],
      holds: [{ hold: 'storm', from: 'degraded', endsInMs: 600_000, reason: 'zone a is gone' }],
      budgetReason: 'no client traffic',
      lastCopies: 2,
      lastCopyBytes: 2 ** 23,
      lastCopyBytesExact: true,
      short: 11,
      shortBytes: 11 * 2 ** 22,
    }
    const { code, out, err } = await run('repair', 'status')
    expect(code, err).to.equal(0)
    expect(out).to.match(
      /^repair: 11 chunks to copy, about 44 MiB; 2 of them with one replica, 8.0 MiB; 1m 30s to full/,
    )
    expect(out).to.include('storm: repairs of class degraded and lower are held: zone a is gone; ends in 10m 00s\n')
    expect(out).to.match(/preset +balanced, cap 200 MiB\/s\n[^]*no-target +3\n[^]*last-copy +s1 +s2 +2s/)
    expect(await json('repair', 'status')).to.deep.include({ budget: null, rateMax: 200 * 2 ** 20, short: 11 })
  })

  it('shows a lower bound for the bytes with one replica when not all were measured, like status', async () => {
    const size = { lastCopyBytes: 2 ** 30 }
    fake.repair = {
      preset: 'balanced',
      repair: { queue: { 'last-copy': 9 } },
      lastCopies: 9,
      short: 9,
      shortBytes: 2 ** 31,
      ...size,
    }
    expect((await run('repair', 'status')).out).to.include('9 of them with one replica, at least 1.0 GiB\n')
    fake.status = { verdict: 'at-risk', chunks: { total: 9, degraded: 9, lastCopy: 9, ...size } }
    expect((await run('status')).out).to.include('(9 with one replica, at least 1.0 GiB), 0 lost')
    fake.status = { ...fake.status, chunks: { ...fake.status.chunks, lastCopyBytesExact: true } }
    expect((await run('status')).out).to.include('(9 with one replica, 1.0 GiB), 0 lost')
  })

  it('marks the number of lost chunks as a lower bound when the counter is at its limit', async () => {
    fake.repair = { preset: 'balanced', repair: {}, lost: 65_536 }
    expect((await run('repair', 'status')).out).to.include('at least 65536 chunks with no available replica')
    fake.status = { verdict: 'data-lost', chunks: { total: 68_000, degraded: 65_536, lost: 65_536 } }
    expect((await run('status')).out).to.include('65536 lost, possibly more')
  })

  it('shows moves when nothing is under-replicated, with an estimated time if known', async () => {
    fake.repair = {
      preset: 'balanced',
      repair: { queue: { misplaced: 1491, surplus: 1 }, running: 8, etaSeconds: 80 },
    }
    expect((await run('repair', 'status')).out).to.match(
      /^repair: 1491 chunks to move; 1 chunk over-replicated; 1m 20s to go\n/,
    )
    fake.repair = { preset: 'balanced', repair: { queue: { misplaced: 1491 }, running: 8 } }
    expect((await run('repair', 'status')).out).to.match(/^repair: 1491 chunks to move\n/)
    expect(await json('repair', 'status')).to.include({ etaSeconds: null })
    fake.repair = { preset: 'balanced', repair: { queue: { misplaced: 0 } } }
    expect((await run('repair', 'status')).out).to.match(/^repair: nothing to do\n/)
  })

  it('pauses, resumes and sets the rate', async () => {
    expect((await run('repair', 'pause', '--for', '2h')).out).to.include('ends in 2h 00m')
    expect((await json('repair', 'pause', '--all', '--yes'))['holds']).to.have.length(1)
    expect((await json('repair', 'resume'))['holds']).to.deep.equal([])
    expect(await json('repair', 'set', '--preset', 'gentle')).to.include({ preset: 'gentle', rateMax: null })
    expect(await json('repair', 'set', '--rate', '10MiB/s')).to.include({ preset: 'gentle', rateMax: 10 * 2 ** 20 })
    expect(await json('repair', 'set', '--rate', 'none')).to.include({ rateMax: null })
  })

  it('names the minimum when a rate is too low', async () => {
    for (const rate of ['0', '1', '1023KiB/s']) {
      const { code, err } = await run('repair', 'set', '--rate', rate)
      expect(code, rate).to.equal(2)
      expect(err, rate).to.include('is too low: use 1MiB or more, or none for no cap')
    }
    expect(await json('repair', 'set', '--rate', '1MiB')).to.include({ rateMax: 2 ** 20 })
  })

  it('needs --yes for pause --all, and otherwise shows what would stay under-replicated', async () => {
    const some = [65_536, 65_537, 65_538, 65_539]
    fake.repair = { preset: 'balanced', repair: {}, belowFloor: 4, belowFloorExamples: some }
    const { code, out, err } = await run('repair', 'pause', '--all')
    expect([code, out]).to.deep.equal([4, ''])
    expect(err).to.match(
      /^holdfast: not done: pause --all: 4 chunks would stay below .*0010000, .*, \.\.\.\).*--yes\n$/,
    )
    const script = await run('repair', 'pause', '--all', '--json')
    expect(script.code).to.equal(4)
    expect(JSON.parse(script.out)).to.include({ done: false, belowFloor: 4 })
  })

  it('needs --yes to pause while chunks are below a majority of their replicas', async () => {
    fake.repair = { preset: 'balanced', repair: {}, belowFloor: 1, belowFloorExamples: [65_536] }
    const { code, err } = await run('repair', 'pause')
    expect(code).to.equal(4)
    expect(err).to.match(
      /^holdfast: not done: pause: 1 chunk would stay below [^\n]*\(0000000000010000\): [^\n]*--yes\n$/,
    )
    expect((await run('repair', 'pause', '--yes')).code).to.equal(0)
  })

  it('names the node that repair waits for, and until when', async () => {
    const untilMs = Date.UTC(2026, 0, 31, 14, 5)
    const waits = [{ node: 's3', chunks: 12, endsInMs: 192_000, untilMs }]
    fake.repair = { preset: 'balanced', repair: { queue: { degraded: 12 }, etaSeconds: 200 }, short: 12, waits }
    expect((await run('repair', 'status')).out).to.match(
      /^repair: 12 chunks [^\n]* 3m 20s to full redundancy\n {2}delayed while waiting for node s3 [^\n]* until 2026-01-31 14:05:00 UTC \(in 3m 12s\): 12 chunks\n/,
    )
    expect((await json('repair', 'status'))['waits']).to.deep.equal(waits)
  })

  it('explains one chunk', async () => {
    const chunk = { id: 65_536, length: 10, root: new Uint8Array(8), replicas: [{ disk: 1, state: 'lost' }] }
    const worth = [{ disk: 1, reason: 's1 is down' }]
    const told = { need: 'degraded', state: 'parked', reason: 'no-space', summary: 'the nodes are full' }
    fake.why = { stat: { chunk, copies: 3 }, worth, ...told, attempts: 2, lastError: 'TIMEOUT: too late' }
    const { out, err } = await run('chunk', 'why', '10000')
    expect(out, err).to.match(
      /^0*10000: the nodes are full\n[^]*degraded, no-space \(parked\)\n[^]*2, the last with TIMEOUT/,
    )
    expect(out).to.include('s1 is down')
    const explained = await json('chunk', 'why', '10000')
    expect(explained).to.deep.include({ parked: 'no-space', need: 'degraded', attempts: 2 })
    fake.why = { ...fake.why, summary: 'repair is held', heldUntilMs: Date.UTC(2026, 0, 31, 14, 5) }
    expect((await run('chunk', 'why', '10000')).out).to.match(/: repair is held; until 2026-01-31 14:05:00 UTC at the/)
    expect((explained['replicas'] as unknown[])[0]).to.deep.include({ disk: 1, counts: false, reason: 's1 is down' })
  })
})
