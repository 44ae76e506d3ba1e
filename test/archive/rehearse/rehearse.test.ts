/** The checks, the budget and the schedule of a rehearsal. test/long/archive/rehearsal.test.ts runs its cluster. */

import { expect } from 'chai'
import { forEach } from '../../../src/archive/image/records.ts'
import type { RehearsalRequest } from '../../../src/archive/job/ports.ts'
import { rehearse } from '../../../src/archive/rehearse/rehearse.ts'
import { Sample } from '../../../src/archive/rehearse/sample.ts'
import type { TrialSite } from '../../../src/archive/rehearse/types.ts'
import { openArchive } from '../../../src/archive/store/open.ts'
import { encode } from '../../../src/base/schema.ts'
import { parseSettings, showTraffic } from '../../../src/cli/archive/settings.ts'
import { isDataFile } from '../../../src/core/archive/names.ts'
import { encodeLocation, encodePack } from '../../../src/core/archive/records.ts'
import { dueInMs } from '../../../src/core/archive/schedule.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { type PageChunk, rawChunkRecord } from '../../../src/core/meta/schema/records.ts'
import { archiveDefaults, type ArchiveSpec } from '../../../src/model/archive/spec.ts'
import type { ArchiveState } from '../../../src/model/archive/state.ts'
import { rehearsalAllowance } from '../../../src/model/archive/traffic.ts'
import { withSignal } from '../../../src/sdk/call/scope.ts'
import { MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'
import { batches, chunkOf, damage, env, masterKey, writing } from '../store/kit.ts'

const day = 86_400_000
const roomy: TrialSite = {
  roomBytes: async () => 2 ** 40,
  run: async () => ({ refilledBytes: 0, objects: 0, volumeBytes: 0, fullRestoreMs: 5 }),
}

function recordOf({ id, length, root }: PageChunk) {
  const rest = {
    copies: 3,
    references: 1,
    pinned: false,
    committedMs: 0,
    garbageMs: 0,
    replicas: [],
    commitId: new Uint8Array(16),
  }
  return { key: keys.chunk(id), value: encode(rawChunkRecord, { length, root, ...rest }) }
}

/** 60 packs. The point claims a size that one rehearsal does not read whole. */
async function archived({ packKey = masterKey, unlocated = 0, unlisted = 0, bytes = 2 ** 40 } = {}) {
  const time = { nowMs: 20_000 * day }
  const files = new MemoryArchiveFiles(() => time.nowMs)
  const writerOf = (key: Uint8Array) => openArchive(env, { files, masterKeys: [key] }).writer(writing(key))
  const writer = writerOf(masterKey)
  const chunks = Array.from({ length: 60 + unlocated }, (_, at) => chunkOf(at + 1, 100))
  const stored = await Promise.all(
    chunks
      .slice(unlocated)
      .map(async (chunk) => ({ ...chunk, offset: 0, pack: await writerOf(packKey).pack([chunk.bytes]) })),
  )
  const packs = stored.map(({ pack }) => pack).toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const point = {
    id: 'p',
    image: { objects: 0, chunks: chunks.length, bytes },
    records: await writer.table([], batches(chunks.map(recordOf))),
    locations: await writer.table([], batches(stored.map(encodeLocation))),
    packs: await writer.table([], batches(packs.slice(unlisted).map((pack) => encodePack({ pack, usedBytes: 100 })))),
  }
  const run = (more: Partial<RehearsalRequest> = {}, site: Partial<TrialSite> = {}) => {
    const archive = openArchive(env, { files, masterKeys: [masterKey] })
    const rest = {
      cursor: '',
      rate: 0,
      readBytesMax: Infinity,
      onCursor: () => {},
      onProgress: () => {},
      signal: new AbortController().signal,
    }
    return rehearse(env, { archive, point, ...rest, ...more } as RehearsalRequest, { ...roomy, ...site })
  }
  return { time, files, run, names: packs.map(({ name }) => name) }
}

describe('archive: a rehearsal', () => {
  for (const gaps of [Array<number>(11).fill(7), [7, 30, 0, 1, 39]]) {
    it(`reads each pack once and both copies of each table in 77 days, with ${gaps.length} rehearsals`, async () => {
      const { time, files, run, names } = await archived({ bytes: 2 ** 62 })
      const read: string[] = []
      files.before = (call, name) => void (call === 'get' && read.push(name))
      let cursor = ''
      for (const gap of gaps) {
        time.nowMs += gap * day
        cursor = (await run({ cursor })).cursor
      }
      expect(read.filter((name) => names.includes(name))).to.have.members(names)
      expect(read).to.include.members([...files.stored.keys()].filter(isDataFile))
    })
  }

  it('stays within the limit of its traffic, and still reads each pack in turn over many cycles', async () => {
    const { time, files, run, names } = await archived({ bytes: 2 ** 62 })
    const read: string[] = []
    files.before = (call, name) => void (call === 'get' && names.includes(name) && read.push(name))
    let cursor = ''
    for (let week = 0; week < 64; week++) {
      time.nowMs += 7 * day
      const report = await run({ cursor, readBytesMax: 250 })
      expect(report.outcome).to.equal('passed')
      expect(report.readBytes).to.be.at.most(200)
      cursor = report.cursor
    }
    expect(read.slice(0, 60)).to.have.members(names)
    expect(read.slice(60, 100)).to.eql(read.slice(0, 40))
  })

  it('has a modest limit of its traffic by default, which is stated', () => {
    const GiB = 2 ** 30
    const allowed = [7, 0.04, 900].map((days) => rehearsalAllowance({}, days * day) / GiB)
    expect(allowed.map((one) => one.toFixed(1))).to.eql(['14.9', '0.5', '64.0'])
    expect(showTraffic(archiveDefaults, 1e13)).to.match(/at most 64 GiB a month[^]*about 64 GiB, .* 4366 days/)
    const unlimited = { ...archiveDefaults, ...parseSettings({ rehearsalTraffic: 'unlimited' }) }
    expect(showTraffic(unlimited, 1e13)).to.match(/about 3.5\d* TiB, .* 77 days/)
    expect(() => parseSettings({ rehearsalTraffic: '0' })).to.throw('not a size')
  })

  it('continues after a failure of the store, and reads all after its clock was set back', async () => {
    const { time, files, run, names } = await archived({ bytes: 2 ** 62 })
    let reads = 0
    files.before = (_, name) => (names.includes(name) && ++reads === 41 ? Promise.reject(new Error('down')) : undefined)
    const { cursor, outcome } = await run({ cursor: String(time.nowMs + 400 * day) })
    expect(outcome).to.equal('failed')
    expect(await run({ cursor })).to.include({ outcome: 'passed', readBytes: 2100 })
  })

  it('archive rule 11: reports the share that it has read, and names damaged packs and table copies', async () => {
    const { files, run, names } = await archived({ bytes: 12_000 })
    expect(await run()).to.include({ outcome: 'passed', readBytes: 6000, shareRead: 0.5, fullRestoreMs: 5 })
    const table = [...files.stored.keys()].find((name) => name.startsWith('tables/'))!
    for (const name of [names[7]!, `${table}.copy`]) damage(files, name)
    const report = await run()
    expect(report).to.include({ outcome: 'failed', fullRestoreMs: null })
    expect(report.damagedFiles).to.have.members([names[7], table])
  })

  it('finds a missing or short pack, a chunk without a pack, and a pack of another key, although none is due', async () => {
    const { time, files, run, names } = await archived()
    const now = { cursor: String(time.nowMs) }
    files.stored.delete(names[59]!)
    files.stored.get(names[0]!)!.bytes = new Uint8Array(5)
    expect((await run(now)).damagedFiles).to.have.members([names[0], names[59]])
    expect((await (await archived({ unlocated: 2 })).run(now)).cause).to.include('lacks 2 of 62 chunks')
    expect((await (await archived({ unlisted: 1 })).run(now)).cause).to.include('list of packs')
    expect((await (await archived({ packKey: new Uint8Array(32) })).run(now)).cause).to.include('master key')
  })

  it('archive rule 10: is skipped without space, and stops when half of the room is gone', async () => {
    const { run } = await archived({ bytes: 6000 })
    expect(await run({}, { roomBytes: async () => 2 ** 28 })).to.include({ outcome: 'skipped', shareRead: 1 })
    const rooms = [2 ** 31, 2 ** 30 - 1]
    const endless: TrialSite['run'] = (_, signal) => withSignal(new Promise(() => {}), signal)
    const { outcome, cause } = await run({}, { roomBytes: async () => rooms.shift()!, run: endless })
    expect(`${outcome}: ${cause}`).to.match(/^skipped: it needs more than 1/)
  })

  it('archive rule 11: scales its estimate from a changing sample of small and large chunks', async () => {
    const chunks = Array.from({ length: 4000 }, (_, id) => ({ ...chunkOf(id, 1), length: id < 3900 ? 100 : 2 ** 20 }))
    const head = { chunks: 4000, bytes: 390_000 + 100 * 2 ** 20 }
    const samples = [0.01, 0.07].map((unit) => new Sample({ unit: () => unit }, head, 2 ** 24))
    for (const sample of samples) {
      await forEach(sample.watch(batches(chunks.map(recordOf))), () => {})
      expect(sample.scale * sample.chunks.length).to.be.closeTo(head.chunks, head.chunks / 3)
      expect(sample.scale * sample.chunks.filter(({ length }) => length > 100).length).to.be.closeTo(100, 33)
      expect(sample.scale).to.be.within(8, 12)
    }
    expect(samples[0]!.chunks[0]!.id).not.to.equal(samples[1]!.chunks[0]!.id)
  })

  it('makes a point due after damage, and then itself, but not endlessly', () => {
    const due = (pointMs: number, count: number): string[] => {
      const runAt = (ms: number) => ({ request: 0, startedMs: ms, endedMs: ms })
      const runs = { point: runAt(pointMs), rehearsal: { ...runAt(20), failure: { count } } }
      const state = {
        runs,
        newest: { state: 'complete' },
        rehearsal: { outcome: 'failed', damagedFiles: 1 },
      } as ArchiveState
      const spec = { ...archiveDefaults, requests: {} } as ArchiveSpec
      return (['point', 'rehearsal'] as const).filter((task) => dueInMs(task, spec, state, 40) <= 0)
    }
    expect([due(10, 1), due(30, 1), due(10, 4), due(30, 4)]).to.eql([['point'], ['rehearsal'], [], []])
  })
})
