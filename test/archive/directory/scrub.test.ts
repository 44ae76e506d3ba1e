/** An archive in a directory is read whole within a month (docs/RULES.md, archive rule 21). */

import { expect } from 'chai'
import { openArchive } from '../../../src/archive/store/open.ts'
import { verifyNext } from '../../../src/archive/store/verify-next.ts'
import type { FileRef, PointList } from '../../../src/archive/types.ts'
import { archiveFacts } from '../../../src/cli/archive/facts.ts'
import { dataFileName, folders, isDataFile } from '../../../src/core/archive/names.ts'
import { encodePack } from '../../../src/core/archive/records.ts'
import { dueInMs } from '../../../src/core/archive/schedule.ts'
import { scrubRate } from '../../../src/core/archive/scrub-pace.ts'
import { archiveStatusOf } from '../../../src/core/archive/status.ts'
import { archiveFindings } from '../../../src/meta/jobs/archives/report.ts'
import { archiveDefaults, type ArchiveSpec } from '../../../src/model/archive/spec.ts'
import type { ArchivePoint, ArchiveState } from '../../../src/model/archive/state.ts'
import { MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'
import { jobNamed } from '../../replication/jobs/fake-jobs.ts'
import { batches, damage, env, masterKey, writing } from '../store/kit.ts'
import { onClusters } from '../takeover/kit.ts'

const [dayMs, MiB, TiB] = [86_400_000, 2 ** 20, 2 ** 40]
const inDirectory: ArchiveSpec = { ...archiveDefaults, place: { path: '/mnt/a' }, readOnly: false, requests: {} }
const stateOf = (bytes: number, timeMs = 0): ArchiveState => ({
  newest: { bytes, timeMs, tookMs: 0 } as ArchivePoint,
  firstPointMs: 0,
})

function statusOf(spec: ArchiveSpec, state: ArchiveState, nowMs = 0) {
  const job = jobNamed('main', { spec: JSON.stringify(spec), state: JSON.stringify(state), holder: 'a' })
  return archiveStatusOf(job, nowMs, '')
}

/** Follows the schedule in steps of 4 GiB. Returns the days in which the first pass ends, and those spent reading. */
function firstPass(spec: ArchiveSpec, bytes: number, nextPresentMs = (ms: number) => ms): [number, number] {
  const steps = bytes / 2 ** 32
  let [state, nowMs, busyMs] = [stateOf(bytes), 0, 0]
  for (let step = 1; step <= steps; step++) {
    nowMs = nextPresentMs(nowMs + Math.max(0, dueInMs('scrub', spec, state, nowMs)))
    const hex = Math.min(2 ** 32 - 1, (step / steps) * 2 ** 32).toString(16)
    const cursor = dataFileName(folders.packs, hex.padStart(8, '0'))
    state = { ...state, scrub: { startedMs: state.scrub?.startedMs ?? nowMs, cursor } }
    const tookMs = (1000 * 2 ** 32) / scrubRate(spec, state)
    nowMs += tookMs
    busyMs += tookMs
  }
  return [nowMs / dayMs, busyMs / dayMs]
}

/** Two points of 20 packs each, which share 10. */
async function twoPoints() {
  const files = new MemoryArchiveFiles(() => 0)
  const opened = openArchive(env, { files, masterKeys: [masterKey] })
  const writer = opened.writer(writing(masterKey))
  const packs = await Promise.all(Array.from({ length: 30 }, (_, at) => writer.pack([new Uint8Array(50).fill(at)])))
  const pointOf = async (own: FileRef[]) => {
    const uses = own.toSorted((a, b) => (a.name < b.name ? -1 : 1)).map((pack) => encodePack({ pack, usedBytes: 50 }))
    return { state: 'complete', records: [], locations: [], packs: await writer.table([], batches(uses)) }
  }
  const points = [await pointOf(packs.slice(0, 20)), await pointOf(packs.slice(10))]
  const found = { cursor: '', damaged: [] as string[] }
  const step = (): Promise<boolean> => {
    const archive = {
      ...openArchive(env, { files, masterKeys: [masterKey] }),
      points: async () => ({ points: [...points], unreadable: [] }) as unknown as PointList,
    }
    const onCursor = (name: string): void => void (found.cursor = name)
    const { signal } = new AbortController()
    const request = { archive, cursor: found.cursor, onCursor, rate: TiB, packsMax: 7, onProgress: () => {}, signal }
    return verifyNext(env.clock, request, async (name) => void found.damaged.push(name))
  }
  return { files, points, names: packs.map(({ name }) => name), found, step }
}

describe('the scrub of an archive in a directory', () => {
  it('archive rule 21: reads 4 TiB within a month by default, and rests most of that time', () => {
    const [days, busyDays] = firstPass(inDirectory, 4 * TiB)
    expect(days).to.be.within(24, 26)
    expect([scrubRate(inDirectory, stateOf(4 * TiB)) / MiB, Math.ceil(busyDays)]).to.eql([32, 2])
    expect(firstPass(inDirectory, 128 * TiB)[0]).to.be.below(26)
  })

  it('catches up on a disk that is here for one day of each week', () => {
    const weekMs = 7 * dayMs
    const nextPresentMs = (ms: number): number => (ms % weekMs < dayMs ? ms : Math.ceil(ms / weekMs) * weekMs)
    expect(firstPass({ ...inDirectory, awayMs: 2 * weekMs }, 4 * TiB, nextPresentMs)[0]).to.be.below(30)
  })

  it('keeps the limits of a bucket, a mounted object store and the operator, and says how long a whole read takes', () => {
    const bucket = { ...inDirectory, place: { origin: '', bucket: '', prefix: '' } }
    const metered = { ...stateOf(4 * TiB), location: { kind: 'separate', isMetered: true } } as const
    const shown = (spec: ArchiveSpec, state = stateOf(4 * TiB)): string =>
      `${dueInMs('scrub', spec, state, dayMs) <= 0} ${new Map(archiveFacts(statusOf(spec, state))).get('read whole')}`
    expect(shown(inDirectory)).to.match(/^true once in about 25 days; no pass has ended yet/)
    expect(shown({ ...inDirectory, rate: MiB })).to.match(/^true once in about 49 days/)
    for (const text of [shown(bucket), shown(inDirectory, metered), shown({ ...inDirectory, rehearsalBytes: 2 ** 36 })])
      expect(text).to.equal('false once in about 5.3 years, by rehearsals')
  })

  it('reports a pass that takes more than a month', () => {
    const isLateAfter = (days: number): boolean => {
      const state = { ...stateOf(TiB, days * dayMs), scrub: { startedMs: 0, cursor: '' } }
      const findings = archiveFindings([statusOf(inDirectory, state, days * dayMs)], true)
      return findings.some(({ code }) => code === 'ARCHIVE_SCRUB_LATE')
    }
    expect([29, 31].map(isLateAfter)).to.eql([false, true])
  })

  it('archive rule 21: reads each pack of each point once and both copies of each table, also after a failure', async () => {
    const { files, names, found, step } = await twoPoints()
    const table = [...files.stored.keys()].find((name) => name.startsWith(folders.tables))!
    for (const name of [names[0]!, `${table}.copy`]) damage(files, name)
    const read: string[] = []
    let gets = 0
    files.before = (call, name) => {
      if (call === 'get' && names.includes(name) && ++gets === 12) throw new Error('unplugged')
      if (call === 'get') read.push(name)
    }
    let steps = 1
    while (!(await step().catch(() => false)) && steps < 20) steps++
    expect(read.filter((name) => names.includes(name))).to.have.members(names)
    expect(read).to.include.members([...files.stored.keys()].filter(isDataFile))
    expect([steps, found.damaged]).to.eql([5, [names[0], table]])
  })

  it('takes no pack for damaged that pruning removes meanwhile', async () => {
    const { files, points, names, found, step } = await twoPoints()
    files.before = (_, name) => {
      if (points.length < 2 || !names.slice(0, 10).includes(name)) return
      points.shift()
      for (const unused of names.slice(0, 10)) files.stored.delete(unused)
    }
    while (!(await step())) continue
    expect([points.length, found.damaged]).to.eql([1, []])
  })

  it(
    'archive rule 21: the archiver finds a damaged pack in its next pass, also after a restart',
    onClusters(async (clusters) => {
      const { mountPoint, original, originalsArchiver, s3 } = clusters
      const disk = s3.createBucket('nas')
      const archives = clusters.archivesOf(original)
      const afterDays = async (days: number) => {
        clusters.leap(days * dayMs)
        await clusters.sleep(3000)
        await original.store.admin.confirmClock()
        await clusters.sleep(70_000)
        return (await archives.status())[0]!
      }
      mountPoint.mount(disk)
      await original.store.put('photos', 'a', new Uint8Array(100).fill(1), { replicas: 1 })
      await archives.add({ place: { path: mountPoint.path } })
      await clusters.makePoint()
      expect((await afterDays(1)).fullRead?.scrub).to.include({ share: 1, late: false })
      const pack = disk.objects().find(({ key }) => key.startsWith(folders.packs))!
      pack.bytes.fill(0, 40, 60)
      originalsArchiver.crash()
      originalsArchiver.start()
      expect((await afterDays(20)).lost).to.equal(null)
      const { lost, fullRead } = await afterDays(6)
      expect(lost).to.equal('files')
      expect(fullRead?.scrub?.last?.ageMs).to.be.below(dayMs)
    }),
  )
})
