/** Recovering the last copy of the metadata with a damaged log, hard state or identity. */

import { expect } from 'chai'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import { leaseSpan } from '../../../src/model/ids.ts'
import {
  type Identity,
  type LogFormat,
  logFormats,
  readIdentity,
  writeIdentity,
} from '../../../src/meta/common/identity.ts'
import { HardStateSlots } from '../../../src/meta/wal/hard-state.ts'
import type { NodeStores } from '../../../src/meta/wal/backend.ts'
import { createMachine, currentState } from '../../../src/meta/state/machine.ts'
import { bootRaft } from '../../../src/meta/raft/boot.ts'
import { toApplied } from '../../../src/meta/raft/pipelines.ts'
import { inspectMeta, recoverMeta, type SurvivorReport } from '../../../src/meta/recovery/recover.ts'
import { FaultPlan } from '../../support/disk/fault-plan.ts'
import { MemoryExtents, MemoryFiles } from '../../support/fakes/memory-extents.ts'
import { MemoryKvFactory } from '../../support/fakes/memory-kv.ts'
import { id } from '../kit.ts'
import { bucketsTo, lastBucket, lastIndex, makeSurvivor } from './survivor.ts'

class Directory {
  faults = new FaultPlan()
  readonly files = new MemoryFiles(this.faults)
  readonly kv = new MemoryKvFactory(this.faults)
  extents = new MemoryExtents(1 << 30, this.faults)
  readonly aside: MemoryExtents[] = []
  /** Each byte that is random is one more than the last. */
  drawn = 0

  get stores(): NodeStores {
    return {
      files: this.files,
      kv: this.kv,
      segments: () => Promise.resolve(this.extents),
      entropy: { unit: () => 0.5, bytes: (length) => new Uint8Array(length).fill(++this.drawn) },
      segmentSizes: { first: 256 * 1024, max: 256 * 1024 },
      setAside: async (name) => {
        await this.faults.pass('rename')
        this.aside.push(this.extents)
        this.extents = new MemoryExtents(1 << 30, this.faults)
        return `${name}.damaged-${this.aside.length}`
      },
    }
  }

  /** As `makeSurvivor` does. */
  static async make(applied: number, log: LogFormat = logFormats.segments): Promise<Directory> {
    const directory = new Directory()
    await makeSurvivor(directory.stores, applied, log)
    return directory
  }

  flip(name: string, offset = 12): void {
    const bytes = this.files.contents.get(name)
    if (bytes === undefined) throw new Error(`no ${name}`)
    bytes[offset] = (bytes[offset] as number) ^ 0x40
  }

  /** Boots like a node, and returns its buckets and members. */
  async start(): Promise<{ buckets: string[]; members: string[] }> {
    const { stores } = this
    const stored = await readIdentity(stores.files, 'start')
    expect(stored?.recoveryTerm, 'a recovery did not finish').to.equal(0)
    const machine = createMachine(stores)
    await machine.open()
    const formed = { identity: stored, markReady: () => Promise.resolve() }
    const booted = await bootRaft(stores, formed, machine.durableIndex(), 1 << 20, stored?.log as LogFormat)
    const { lastIndex: last, configs } = booted.start
    const rest = await booted.store.read(machine.appliedIndex() + 1, last, 1 << 20)
    await machine.apply(rest.map(toApplied))
    const buckets = (await machine.queries.buckets('', 99)).map(({ name }) => name)
    await booted.store.close()
    await machine.close()
    return { buckets: buckets.sort(), members: configs.at(-1)?.config.members.map((member) => member.id) ?? [] }
  }

  /** The ids that the next entry, writer and disk get. */
  async next(): Promise<Record<'index' | 'chunk' | 'disk', number>> {
    const machine = createMachine(this.stores)
    await machine.open()
    const cluster = await machine.queries.cluster()
    await machine.close()
    return { index: machine.appliedIndex() + 1, chunk: cluster?.nextChunk ?? 0, disk: cluster?.nextDisk ?? 0 }
  }

  /** The process is gone; another one may use the directory. */
  crash(chance: () => number): void {
    this.faults = new FaultPlan()
    this.files.faults = this.faults
    this.kv.crash(chance, this.faults)
    this.extents.crash(chance, this.faults)
  }
}

const drop = { dropDamaged: true }

async function refusal(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    () => 'done',
    (error: unknown) => (isStoreError(error) ? `${error.code} ${error.message}` : String(error)),
  )
}

/** Sectors of the log that are not empty. */
function written({ extents }: Directory): number[] {
  const bytes = extents.files.get(1)?.current ?? new Uint8Array(0)
  return Array.from({ length: bytes.length / 4096 }, (_, i) => i * 4096).filter((at) => bytes[at] !== 0)
}

describe('recovery of a damaged last copy', () => {
  it('refuses a state without the cluster record, because a new cluster would be founded over its data', async () => {
    const directory = await Directory.make(lastIndex)
    const state = await directory.kv.open(await currentState(directory.stores))
    await state.batch([{ type: 'del', key: keys.cluster() }], { sync: true })
    await state.close()
    for (const options of [{}, drop]) {
      expect(await refusal(inspectMeta(directory.stores, options))).to.match(/^CONDITION_FAILED .*use another survivor/)
      expect(await refusal(recoverMeta(directory.stores, options))).to.match(/^CONDITION_FAILED .*use another survivor/)
    }
  })

  it('continues from the state and the intact later entries after a corrupt byte anywhere in the log', async () => {
    const sectors = written(await Directory.make(0))
    expect(sectors).to.have.length.above(lastIndex)
    let refused = 0
    for (const applied of [15, lastIndex]) {
      for (const sector of sectors) {
        const directory = await Directory.make(applied)
        directory.extents.flip(1, sector + 90)
        const why = await refusal(inspectMeta(directory.stores))
        // Damage to a redundant byte, such as the second copy of a header, loses nothing.
        if (why === 'done') continue
        refused++
        expect(why)
          .to.match(/^(CORRUPT|DATA_LOST) .*without either, --drop-damaged/)
          .and.not.contain('remove this member')
        const plan = await inspectMeta(directory.stores, drop)
        expect(plan.damaged.join()).to.match(/^open .*raft.*: the state has all entries up to (15|20).*lost/)
        expect(plan.membersLost).to.deep.equal(['m2', 'm3'])
        expect(directory.aside).to.have.length(0)
        const report = await recoverMeta(directory.stores, drop)
        expect(report.copies).to.deep.equal(['raft-segments.damaged-1'])
        expect(report.lastIndex).to.equal(plan.lastIndex).and.at.least(applied)
        expect(report.term).to.be.above(3)
        const { buckets, members: left } = await directory.start()
        expect(buckets).to.deep.equal(bucketsTo(report.lastIndex))
        expect(left).to.deep.equal(['m1'])
        if (sector < (sectors[12] as number)) expect(report.lastIndex, `sector ${sector}`).to.equal(lastIndex)
      }
    }
    expect(refused).to.be.above(2 * lastIndex)
  })

  it('does the same for a log that is still in LevelDB', async () => {
    const directory = await Directory.make(15, logFormats.level)
    directory.kv.tamper('raft-log', new Uint8Array([0x65, 0, 0, 0, 0, 0, 0, 0, 7]), (value) => value.fill(1, 30, 31))
    expect(await refusal(recoverMeta(directory.stores))).to.match(/^DATA_LOST .*--drop-damaged/)
    expect((await recoverMeta(directory.stores, drop)).lastIndex).to.equal(lastIndex)
    expect((await directory.start()).buckets).to.deep.equal(bucketsTo(lastIndex))
  })

  it('tolerates damaged hard-state slots, and picks a term above all known ones', async () => {
    for (const names of [['raft-hard-0'], ['raft-hard-1'], ['raft-hard-0', 'raft-hard-1']]) {
      const directory = await Directory.make(lastIndex)
      for (const name of names) directory.flip(name)
      const report = await recoverMeta(directory.stores)
      expect(report).to.include({ term: 4, lastIndex })
      expect(report.damaged).to.deep.equal([])
      expect((await directory.start()).buckets).to.deep.equal(bucketsTo(lastIndex))
    }
  })

  it('rebuilds a damaged identity from the hard state and the log', async () => {
    const directory = await Directory.make(lastIndex)
    directory.flip('raft-identity')
    expect(await refusal(recoverMeta(directory.stores))).to.match(
      /^CORRUPT .*raft-identity is damaged: .*--drop-damaged/,
    )
    expect(await refusal(recoverMeta(directory.stores, { ...drop, expect: 'm2' }))).to.match(
      /belongs to node m1, not m2/,
    )
    expect((await inspectMeta(directory.stores, drop)).damaged.join()).to.match(/^raft-identity: .*nothing is lost/)
    const report: SurvivorReport = await recoverMeta(directory.stores, { ...drop, expect: 'm1' })
    expect(report).to.include({ node: 'm1', clusterId: id(0xc1), lastIndex })
    expect(report.clusterIncarnation).to.be.above(1)
    expect(report.copies).to.deep.equal(['raft-identity.damaged'])
    expect(await directory.start()).to.deep.equal({ buckets: bucketsTo(lastIndex), members: ['m1'] })
  })

  it('rebuilds a missing identity, and never treats the directory as new', async () => {
    const directory = await Directory.make(lastIndex)
    directory.files.contents.delete('raft-identity')
    for (const refused of [directory.start(), recoverMeta(directory.stores)]) {
      expect(await refusal(refused)).to.match(/^CORRUPT .*raft-identity is missing: .*--drop-damaged/)
    }
    const report = await recoverMeta(directory.stores, { ...drop, expect: 'm1' })
    expect(report).to.deep.include({ node: 'm1', clusterId: id(0xc1), lastIndex, copies: [] })
    expect(report.damaged.join()).to.match(/^raft-identity: .*nothing is lost/)
    expect(await directory.start()).to.deep.equal({ buckets: bucketsTo(lastIndex), members: ['m1'] })
  })

  it('does not guess the identity when the hard state and log are damaged too', async () => {
    const directory = await Directory.make(lastIndex)
    for (const name of ['raft-identity', 'raft-hard-0', 'raft-hard-1']) directory.flip(name)
    expect(await refusal(recoverMeta(directory.stores, drop))).to.match(/^CORRUPT .*restore a backup$/)
  })

  it('applies the intact part of the log to a state that also lost records', async () => {
    const directory = await Directory.make(lastBucket + 1)
    directory.kv.lose('state', keys.outcomeOrder(0))
    await recoverMeta(directory.stores, drop)
    expect((await directory.start()).buckets).to.deep.equal(bucketsTo(lastIndex))
  })

  it('turns two copies of one directory into two incarnations, with ids that are far apart', async () => {
    const lives = []
    for (const drawn of [5, 6]) {
      const directory = await Directory.make(15)
      directory.drawn = drawn
      const { clusterIncarnation } = await recoverMeta(directory.stores)
      lives.push({ clusterIncarnation, ...(await directory.next()) })
    }
    const [one, two] = lives as [(typeof lives)[0], (typeof lives)[0]]
    expect(two.clusterIncarnation).to.be.above(one.clusterIncarnation)
    expect(two.index).to.be.above(one.index + 1_000_000_000)
    expect(two.chunk).to.be.above(one.chunk + 100_000 * leaseSpan)
    expect(two.disk).to.be.above(one.disk + 10)
  })

  it('allows at least 31 recoveries before any id space is exhausted', async () => {
    const directory = await Directory.make(15)
    for (let i = 0; i < 31; i++) {
      directory.drawn = 0xfe
      await recoverMeta(directory.stores)
    }
    const { index, chunk, disk } = await directory.next()
    expect(index).to.be.below(2 ** 48)
    expect(chunk).to.be.below(2 ** 49)
    expect(disk).to.be.below(2 ** 18)
    directory.drawn = 0xfe
    expect(await refusal(recoverMeta(directory.stores))).to.match(/^CONDITION_FAILED .*recovered too often/)
    await directory.start()
  })

  it('restarts a recovery that an older version began at the end of the log', async () => {
    const directory = await Directory.make(15)
    const identity = (await readIdentity(directory.files, 'test')) as Identity
    await writeIdentity(directory.files, { ...identity, recoveryTerm: 4, recoveryIndex: lastIndex + 1 })
    // That recovery got as far as the hard state.
    const slots = await HardStateSlots.open(directory.files, { ...identity, clusterIncarnation: 60_000 }, true)
    await slots.save({ term: 4, vote: '' })
    expect(await recoverMeta(directory.stores)).to.include({ lastIndex, term: 4 })
    expect(await directory.start()).to.deep.equal({ buckets: bucketsTo(lastIndex), members: ['m1'] })
  })

  for (const damaged of [true, false]) {
    it(`a crash at any moment: a repeated recovery has the same result${damaged ? '' : ', also of a whole directory'}`, async () => {
      let repeated = 0
      for (let step = 1; ; step++) {
        const directory = await Directory.make(15)
        const [sector] = written(directory).slice(8)
        if (damaged) {
          directory.extents.flip(1, (sector as number) + 90)
          directory.flip('raft-identity')
        }
        directory.faults.stopAt = directory.faults.total + step
        const first = recoverMeta(directory.stores, drop)
        const done = await Promise.race([first.then(() => true), directory.faults.whenStopped().then(() => false)])
        directory.crash(() => (step % 3) / 3)
        const started = done ? 'done' : await refusal(directory.start())
        if (damaged && !done) expect(started, `step ${step}`).to.not.equal('done')
        if (!done) {
          const begun = await readIdentity(directory.files, 'test').catch(() => undefined)
          const report = await recoverMeta(directory.stores, drop)
          expect(report, `step ${step}`).to.include({ lastIndex })
          if (begun !== undefined && begun.recoveryIncarnation > 0) {
            expect(report.clusterIncarnation, `step ${step}`).to.equal(begun.recoveryIncarnation)
            expect((await directory.next()).index, `step ${step}`).to.equal(begun.recoveryIndex)
            repeated++
          }
        }
        expect(await directory.start(), `step ${step}`).to.deep.equal({
          buckets: bucketsTo(lastIndex),
          members: ['m1'],
        })
        if (done) {
          expect(step).to.be.above(15)
          expect(repeated).to.be.above(10)
          return
        }
      }
    })
  }
})
