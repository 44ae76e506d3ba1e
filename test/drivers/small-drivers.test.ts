/**
 * Clock, command, entropy, files, hasher, log and metrics: each against what its port promises.
 */

import { mkdtemp, rm, statfs } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { createNodeClock } from '../../src/drivers/system/clock.ts'
import { createCommand } from '../../src/drivers/system/command.ts'
import { createNodeEntropy } from '../../src/drivers/system/entropy.ts'
import { createFiles } from '../../src/drivers/fs/files.ts'
import { createXxHasher } from '../../src/drivers/system/hasher.ts'
import { createJsonLog } from '../../src/drivers/telemetry/log-json.ts'
import { createTextMetrics } from '../../src/drivers/telemetry/metrics-text.ts'

describe('node clock', () => {
  it('never fires early and not after a cancel', async () => {
    const clock = createNodeClock()
    let cancelled = 0
    clock.after(5, () => cancelled++).cancel()
    for (const delayMs of [0, 1.3, 7.7, 20]) {
      const start = clock.monotonicMs()
      await new Promise<void>((resolve) => clock.after(delayMs, resolve))
      expect(clock.monotonicMs() - start).greaterThanOrEqual(delayMs)
    }
    expect(cancelled).equal(0)
  })

  it('ends an event-loop iteration after all work caused by input that had already arrived', async () => {
    const seen: string[] = []
    await new Promise<void>((resolve) => {
      createNodeClock().turn?.(() => {
        seen.push('turn')
        resolve()
      })
      process.nextTick(() => {
        seen.push('tick')
        Promise.resolve()
          .then(() => seen.push('promise'))
          .catch(resolve)
      })
    })
    expect(seen).deep.equal(['tick', 'promise', 'turn'])
  })
})

describe('shell command', () => {
  it('finishes when its shell exits, even if children keep running', async () => {
    const command = createCommand('sleep 300 & echo $!; exit 1')
    for (let run = 0; run < 2; run++) {
      const { exitCode, line } = await command.run(5000)
      expect(exitCode, line).equal(1)
      process.kill(Number(line), 'SIGKILL')
    }
  })

  it('is killed with all its children on timeout', async () => {
    const command = createCommand('sleep 300 & sleep 300')
    expect(await command.run(50)).deep.equal({ exitCode: undefined, line: 'timed out after 50 ms' })
  })
})

describe('node entropy', () => {
  it('gives as many bytes as asked for and numbers in [0, 1)', () => {
    const entropy = createNodeEntropy()
    expect(entropy.bytes(16).length).equal(16)
    expect(entropy.bytes(16)).not.deep.equal(entropy.bytes(16))
    for (let i = 0; i < 100; i++) expect(entropy.unit()).within(0, 1 - 2 ** -32)
  })
})

describe('XXH64', () => {
  const createWasmHasher = () => createXxHasher(async () => undefined)
  for (const [name, create] of [
    ['native where there is such', () => createXxHasher()],
    ['by WebAssembly', createWasmHasher],
  ] as const) {
    it(`${name}: has the published values, little-endian`, async () => {
      const hasher = await create()
      const out = new Uint8Array(10)
      hasher.sumInto(new Uint8Array(0), out, 1)
      // XXH64("", 0) = ef46db3751d8e999, XXH64("abc", 0) = 44bc2cf5ad770999
      expect(Buffer.from(out).toString('hex')).equal('0099e9d85137db46ef00')
      hasher.sumInto(new TextEncoder().encode('abc'), out, 2)
      expect(Buffer.from(out.subarray(2)).toString('hex')).equal('990977adf52cbc44')
    })
  }

  it('is the same in both implementations, at any memory alignment', async () => {
    const hashers = [await createXxHasher(), await createWasmHasher()]
    const memory = createNodeEntropy().bytes(70_000)
    for (let at = 0; at < 9; at++) {
      for (const length of [1, 7, 31, 32, 33, 4096, 65_537]) {
        const [one, other] = hashers.map((hasher) => {
          const out = new Uint8Array(8)
          hasher.sumInto(memory.subarray(at, at + length), out, 0)
          return out
        })
        expect(one).deep.equal(other)
      }
    }
  })
})

describe('JSON log', () => {
  it('writes one object a line, with inherited fields, from its level on', () => {
    const lines: string[] = []
    const log = createJsonLog({ level: 'info', fields: { node: 'n1' }, write: (line) => lines.push(line) })
    log.debug('quiet')
    log.with({ disk: 3 }).warn('disk\nslow', { ms: 12, event: 'other' })
    expect(lines.length).equal(1)
    expect(lines[0]?.endsWith('\n')).equal(true)
    const { time, ...rest } = JSON.parse(lines[0] ?? '') as Record<string, unknown>
    expect(Date.parse(String(time))).greaterThan(0)
    expect(rest).deep.equal({ level: 'warn', event: 'disk\nslow', node: 'n1', disk: 3, ms: 12 })
  })
})

describe('text metrics', () => {
  it('renders counters, gauges and histograms by the exposition format', () => {
    const metrics = createTextMetrics()
    metrics.count('holdfast_chunk_failures_total', 2, { code: 'a"\n\\' })
    metrics.count('holdfast_chunk_failures_total', 3, { code: 'a"\n\\' })
    metrics.gauge('holdfast_raft_term', 1)
    metrics.gauge('holdfast_raft_term', 7)
    metrics.histogram('holdfast_chunk_seconds', { operation: 'put' }).observe(0.002)
    metrics.onScrape(() => [{ name: 'holdfast_objects', value: 4 }])
    const page = metrics.render()
    expect(page).include(
      '# HELP holdfast_raft_term Raft term.\n# TYPE holdfast_raft_term gauge\nholdfast_raft_term 7\n',
    )
    expect(page).include('holdfast_chunk_failures_total{code="a\\"\\n\\\\"} 5\n')
    expect(page).include('holdfast_chunk_seconds_bucket{operation="put",le="0.001"} 0\n')
    expect(page).include('holdfast_chunk_seconds_bucket{operation="put",le="0.0025"} 1\n')
    expect(page).include('holdfast_chunk_seconds_bucket{operation="put",le="+Inf"} 1\n')
    expect(page).include('holdfast_chunk_seconds_count{operation="put"} 1\n')
    expect(page).include('holdfast_objects 4\n')
    expect(page.indexOf('holdfast_chunk_failures')).lessThan(page.indexOf('holdfast_raft_term'))
  })

  it('adds common labels to everything, and starts counters without other labels at 0', () => {
    const metrics = createTextMetrics('storage')
    const disk = metrics.with({ path: '/a' })
    expect(metrics.render()).include('holdfast_disk_read_bytes_total{path="/a"} 0\n')
    disk.count('holdfast_disk_read_bytes_total', 5)
    disk.count('holdfast_disk_errors_total', 1, { kind: 'read', error: 'io' })
    const page = metrics.render()
    expect(page).include('holdfast_disk_read_bytes_total{path="/a"} 5\n')
    expect(page).include('holdfast_disk_errors_total{error="io",kind="read",path="/a"} 1\n')
    expect(page).include('holdfast_rpc_broken_connections_total 0\n')
  })

  it('lists all metrics of its node kind before they have values, and no others', () => {
    const page = createTextMetrics('meta').render()
    expect(page).include('# TYPE holdfast_raft_term gauge\n').and.include('# TYPE holdfast_incidents_open gauge\n')
    expect(page).not.include('holdfast_disk_')
  })

  it('forgets a sampled series that its source no longer gives', () => {
    const metrics = createTextMetrics()
    let peers = ['a', 'b']
    metrics.onScrape(() =>
      peers.map((peer) => ({ name: 'holdfast_raft_peer_reachable' as const, value: 1, labels: { peer } })),
    )
    for (let i = 0; i < 6000; i++) metrics.render()
    expect(metrics.render()).include('reachable{peer="a"} 1\nholdfast_raft_peer_reachable{peer="b"} 1\n')
    peers = ['b']
    const page = metrics.render()
    expect(page).include('holdfast_raft_peer_reachable{peer="b"} 1\n')
    expect(page).not.include('peer="a"')
  })

  it('drops series over its limit and reports how many', () => {
    const metrics = createTextMetrics()
    for (let i = 0; i < 11_000; i++) metrics.count('holdfast_chunk_failures_total', 1, { code: String(i) })
    expect(metrics.render()).include('holdfast_metrics_dropped_total 1000\n')
  })
})

describe('node files', () => {
  it('refuses a place where no directory can be made, at once', async () => {
    let code = ''
    await createFiles('/proc/holdfast/disk')
      .write('a', new Uint8Array(1))
      .catch((error: unknown) => {
        code = (error as { code: string }).code
      })
    expect(code).equal('IO')
  })

  it('reports free space, even before the directory exists', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-files-'))
    try {
      const { bavail, bsize } = await statfs(directory)
      const free = await createFiles(join(directory, 'later')).freeBytes()
      expect(free / (bavail * bsize)).to.be.within(0.5, 2)
    } finally {
      await rm(directory, { recursive: true, force: true })
    }
  })
})
