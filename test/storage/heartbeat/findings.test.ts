/** How a storage node reports bad replicas to meta. Everything runs in memory. */

import { expect } from 'chai'
import type { Env } from '../../../src/ports/env.ts'
import { Attach } from '../../../src/storage/heartbeat/attach.ts'
import { ClientLoad } from '../../../src/storage/rpc/client-load.ts'
import { Disks } from '../../../src/storage/disks.ts'
import { Findings } from '../../../src/storage/heartbeat/findings.ts'
import { unavailableDisk } from '../../../src/storage/unavailable-disk.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { turn } from '../../support/turns.ts'
import { MetaLine } from '../fake-meta.ts'
import { silentLog, silentMetrics } from '../../support/fakes/sinks.ts'

describe('storage node: findings', () => {
  it('request reconciliation of a disk whose latest copies a failed leader may not have recorded, however late the next leader comes', () => {
    const findings = new Findings()
    const asked = (): number[] => ['a', 'b'].map((disk) => findings.comparisons(disk, 0))
    findings.copied('a', 1, 0)
    findings.copied('b', 2, 100_000)
    expect(asked()).to.deep.equal([0, 0])
    findings.detach(100_100, true)
    findings.detach(900_000, false)
    expect(asked()).to.deep.equal([0, 1])
    findings.detach(990_000, true)
    expect(asked()).to.deep.equal([0, 0])
  })

  /** A node with one disk, attached to a leader. A chunk to copy already exists once `verify` says so. */
  async function attached(verify: DiskEngine['verify']) {
    const clock = new ManualClock()
    const meta = new MetaLine()
    const entropy = { bytes: (length: number) => new Uint8Array(length), unit: () => 0 }
    const env = { clock, entropy, log: silentLog, metrics: silentMetrics, net: meta.net } as unknown as Env
    let found: (chunk: number, finding: string) => void = () => undefined
    const engine: DiskEngine = {
      ...unavailableDisk({
        id: 'a'.repeat(32),
        path: '/disk',
        clusterId: undefined,
        clusterIncarnation: 1,
        reason: '',
      }),
      onCorrupt: (handler) => (found = handler),
      onFailed: () => undefined,
      adopt: async () => undefined,
      missing: async () => [],
      verify,
    }
    const disks = new Disks([engine], clock, silentLog, 5000, () => undefined)
    const attach = new Attach(env, disks, {
      id: 's1',
      zone: 'z1',
      addresses: ['s1:1'],
      meta: ['m1:1'],
      heartbeatMs: 500,
      metaSilenceMs: 5000,
      inflightBytes: () => 0,
      clients: new ClientLoad(env, () => 0),
      onFatal: () => undefined,
    })
    attach.start()
    meta.register([engine.id])
    await turn()
    return { clock, meta, found }
  }

  it('request reconciliation of a disk on which a copy completed after its order was abandoned', async () => {
    let land = (): void => undefined
    const { clock, meta } = await attached(() => new Promise((resolve) => (land = () => resolve('intact'))))
    const askedAfter = async (chunk: number, ms: number): Promise<unknown> => {
      const copy = { disk: 1, chunk, length: 1000, root: new Uint8Array(8), sources: [], replace: false }
      meta.say({ term: 1, order: chunk, deadlineMs: 200, copy })
      await turn()
      clock.advance(ms)
      land()
      await turn()
      clock.advance(500)
      return meta.sent.at(-1)?.heartbeat?.disks?.[0]?.unnamedLosses
    }
    expect([await askedAfter(1, 100), await askedAfter(2, 300), await askedAfter(3, 300)]).to.deep.equal([0, 1, 2])
  })

  it('are no longer reported once a copy has replaced the bad replica', async () => {
    const { clock, meta, found } = await attached(async () => 'intact')
    const told = (): number[] | undefined => meta.sent.at(-1)?.heartbeat?.corrupt?.map(({ chunk }) => chunk ?? 0)
    for (const chunk of [82, 83]) found(chunk, 'block 0 does not match its checksum')
    clock.advance(500)
    expect(told()).to.deep.equal([82, 83])
    const copy = { disk: 1, chunk: 82, length: 1000, root: new Uint8Array(8), sources: [], replace: false }
    meta.say({ term: 1, order: 5, deadlineMs: 1000, copy })
    await turn()
    expect(meta.sent.at(-1)?.result).to.include({ order: 5, code: '' })
    clock.advance(500)
    expect(told()).to.deep.equal([83])
  })

  it('reach meta before the request to reconcile their disk', () => {
    const findings = new Findings()
    const engine = unavailableDisk({ id: 'a', path: '/disk', clusterId: undefined, clusterIncarnation: 1, reason: '' })
    expect(findings.comparisons('a', 1)).to.equal(1)
    findings.add({ chunk: 82, slot: { number: 1, engine }, finding: 'it cannot be read' })
    expect(findings.comparisons('a', 2)).to.equal(1)
    expect(findings.comparisons('b', 2)).to.equal(2)
    findings.take(7)
    findings.acknowledge(7)
    expect(findings.comparisons('a', 2)).to.equal(2)
  })
})
