/** The verdict of the drill kill-volume-gateway, with gateways in memory that keep or break the promise of a flush. */

import { expect } from 'chai'
import { createNodeClock } from '../../src/drivers/system/clock.ts'
import { loadLines } from '../../src/drills/report.ts'
import type { DrillReport } from '../../src/drills/types.ts'
import type { BlockDevice } from '../../src/drills/volume/block-load.ts'
import { sectorBytes } from '../../src/drills/volume/ledger.ts'
import { runVolumeDrill, type VolumeGateway } from '../../src/drills/volume/run.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { Store } from '../../src/sdk/api/types.ts'

type Sectors = Map<number, Uint8Array>

/** A `cache` that outlives the gateway is its spool. */
function gatewayOn(disk: Sectors, isHonest: boolean, cache: Sectors = new Map(disk)): VolumeGateway {
  let end: () => void
  const device: BlockDevice = {
    ended: new Promise((resolve) => {
      end = resolve
    }),
    read: async (offset, length) => {
      const bytes = new Uint8Array(length)
      for (let at = 0; at < length; at += sectorBytes) bytes.set(cache.get(offset + at) ?? [], at)
      return bytes
    },
    write: async (offset, bytes) => {
      for (let at = 0; at < bytes.length; at += sectorBytes) cache.set(offset + at, bytes.slice(at, at + sectorBytes))
    },
    flush: async () => {
      if (isHonest) for (const [offset, bytes] of cache) disk.set(offset, bytes)
    },
    close: () => end(),
  }
  return { connect: async () => device, kill: async () => end() }
}

function drill(start: (takeOver: boolean) => VolumeGateway): Promise<DrillReport> {
  const status = { chunks: { lost: 0, full: 0, total: 0 }, meta: [], nodes: [] }
  const store = { admin: { status: async () => status }, volumes: { create: async () => undefined } }
  return runVolumeDrill(
    {
      clock: createNodeClock(),
      store: store as unknown as Store,
      startGateway: async ({ takeOver }) => start(takeOver),
      cluster: { about: 'memory', settings: [] },
    },
    { scenario: 'kill-volume-gateway', warmMs: 0, measureMs: 30 },
    () => undefined,
    new AbortController().signal,
  )
}

describe('drills: the verdict of kill-volume-gateway', () => {
  it('passes if answered writes survive the restart, and flushed ones the takeover', async () => {
    const [disk, spool]: [Sectors, Sectors] = [new Map(), new Map()]
    const report = await drill((takeOver) => gatewayOn(disk, true, takeOver ? undefined : spool))
    expect(report.failures).to.deep.equal([])
    expect(loadLines(report).join('\n')).to.match(/^Outage: \d.*Nothing was lost\.$/s)
  })

  it('fails if the restart loses a write that was answered but not flushed', async () => {
    const disk: Sectors = new Map()
    const report = await drill(() => gatewayOn(disk, true))
    expect(report.failures.join()).to.include('sectors have a wrong content')
  })

  it('fails if a flush stores nothing', async () => {
    const spool: Sectors = new Map()
    const report = await drill((takeOver) => gatewayOn(new Map(), false, takeOver ? undefined : spool))
    expect(report.passed).to.equal(false)
    expect(report.verified.lost[0]).to.match(/^sector \d+ holds zeros instead of write \d+/)
    expect(loadLines(report).join('\n')).to.include('SECTORS HAVE A WRONG CONTENT')
  })

  it('fails, and claims no verification, if the gateway does not start again', async () => {
    let starts = 0
    const report = await drill(() => {
      if (starts++ > 0) throw new StoreError('UNAVAILABLE', 'it did not start')
      return gatewayOn(new Map(), true)
    })
    expect([report.passed, report.takeover?.outageMs]).to.deep.equal([false, null])
    expect(report.failures.join()).to.include('it did not start')
    expect(loadLines(report).join('\n')).not.to.include('Nothing was lost')
  })
})
