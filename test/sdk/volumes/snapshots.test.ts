/** The undo of a removal, rollback and schedules (docs/RULES.md, snapshot rules), against a store in memory. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { Volumes } from '../../../src/sdk/api/volume-types.ts'
import { codeOf } from '../../support/outcomes.ts'
import { filled, type Rig, simulate, store, volumeBytes } from './rig.ts'
import { Machine } from './sessions/machine.ts'

const hourMs = 3_600_000

async function write(volumes: Volumes, value: number, bytes = volumeBytes): Promise<void> {
  const volume = await volumes.open('v')
  await volume.write(0, filled(bytes, value))
  await volume.close()
}

/** `v@old` holds ones, and `v` twos. */
async function prepare(rig: Rig): Promise<Volumes> {
  rig.store.undoMs = hourMs
  const { volumes } = rig.client()
  await volumes.create('v', { size: volumeBytes })
  await write(volumes, 1)
  await volumes.snapshot('v', 'old')
  await write(volumes, 2)
  return volumes
}

async function expectFilled(rig: Rig, name: string | null | undefined, value: number): Promise<void> {
  expect(await rig.stored(name ?? 'none'), name ?? '').to.deep.equal(filled(volumeBytes, value))
}

async function readyOf(volumes: Volumes): Promise<string[]> {
  return (await volumes.expiring()).flatMap(({ name, state }) => (state === 'ready' ? name : []))
}

/** Runs `work` once for each of its commits, in a client that is killed as it sends that commit. */
async function atEachCommit(
  work: (volumes: Volumes) => Promise<unknown>,
  check: (rig: Rig, volumes: Volumes) => Promise<void>,
): Promise<void> {
  let [kills, isDone] = [0, false]
  while (!isDone) {
    await simulate(async (rig) => {
      const volumes = await prepare(rig)
      const victim = rig.client()
      let commits = 0
      victim.port.fate = () => {
        if (commits++ === kills) victim.crash()
        return 'done'
      }
      isDone = await Promise.race([work(victim.volumes).then(() => true), victim.crashed.then(() => false)])
      await rig.sleep(100)
      await check(rig, volumes)
    })
    kills++
  }
  expect(kills).to.be.above(8)
}

/** Lets another client write threes just before the victim's commit that ends its snapshot. */
function writeDuringSnapshot(rig: Rig, other: Volumes): Volumes {
  const { volumes, port } = rig.client()
  let writing: Promise<void> | undefined
  port.fate = ([first]) => {
    const isLast = first?.kind === 'record' && first.key.includes('/@') && first.text.includes('"ready"')
    if (isLast) writing ??= write(other, 3)
    port.delayMs = () => (isLast ? 2000 : 0)
    return 'done'
  }
  return volumes
}

/** `work` returns the snapshot that it has saved. Its client is slow, so that the session has time to resume. */
function forceOutSession(work: (volumes: Volumes) => Promise<string | null>): Promise<void> {
  return simulate(async (rig) => {
    await prepare(rig)
    const session = await new Machine(rig, 'a').begin()
    let flushed = 2
    const writing = async (): Promise<void> => {
      for (; ; await rig.sleep(100)) await store(session, 0, 1, flushed + 1).then(() => flushed++)
    }
    const ended = codeOf(writing())
    const { volumes, port } = rig.client()
    port.delayMs = () => 100
    const saved = await work(volumes)
    expect(await ended).to.equal('FENCED')
    expect((await rig.stored(saved ?? ''))[0]).to.equal(flushed)
  })
}

describe('the removal of a volume', () => {
  it('can be undone, at whichever commit its client is killed (snapshot rule 1)', () =>
    atEachCommit(
      (volumes) => volumes.delete('v'),
      async (rig, volumes) => {
        const exists = (await codeOf(volumes.info('v'))) === 'none'
        const keptAs = exists ? (await volumes.remove('v')).keptAs : (await readyOf(volumes))[0]
        expect((await volumes.list()).map(({ name }) => name)).to.deep.equal(['v@old'])
        await volumes.rollback(keptAs ?? 'none')
        await expectFilled(rig, 'v', 2)
      },
    ))

  for (const force of [false, true]) {
    it(`keeps what another client wrote during its snapshot, with force ${force} (snapshot rule 1)`, () =>
      simulate(async (rig) => {
        const volumes = await prepare(rig)
        const { keptAs } = await writeDuringSnapshot(rig, volumes).remove('v', { force })
        await expectFilled(rig, keptAs, 3)
        expect(await readyOf(volumes)).to.deep.equal([keptAs])
      }))
  }

  it('keeps the last flush of a session that it forces out (snapshot rule 1)', () =>
    forceOutSession(async (volumes) => (await volumes.remove('v', { force: true })).keptAs))

  it('waits for space that is away, and is not made final by a shortage (snapshot rule 2)', () =>
    simulate(async (rig) => {
      await prepare(rig)
      const { volumes, port } = rig.client()
      const commit = port.commit.bind(port)
      const refuse = (error: StoreError, untilMs: number): void => {
        port.commit = (changes, options) =>
          changes[0]?.key.includes('/@') && rig.world.nowMs < untilMs ? Promise.reject(error) : commit(changes, options)
      }
      const away = new StoreError('NO_SPACE', 'away', { details: { retryAfterMs: 1000 } })
      for (const error of [new StoreError('NO_SPACE', 'full'), new StoreError('QUOTA_EXCEEDED', 'full'), away]) {
        refuse(error, Number.POSITIVE_INFINITY)
        expect(await volumes.remove('v', { force: true }).catch(String)).to.include('--now')
      }
      refuse(away, rig.world.nowMs + 20_000)
      await expectFilled(rig, (await volumes.remove('v')).keptAs, 2)
    }))

  it('keeps the last flush of a client that it forces out', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      const open = await rig.client().volumes.open('v', { mode: 'write-through' })
      let flushed = 2
      const writing = (async () => {
        for (;;) await open.write(0, filled(1, flushed + 1)).then(() => flushed++)
      })()
      const ended = codeOf(writing)
      const { keptAs } = await volumes.remove('v', { force: true })
      expect(await ended).to.equal('FENCED')
      expect((await rig.stored(keptAs ?? ''))[0]).to.equal(flushed)
    }))

  const finals: Record<string, (rig: Rig) => unknown> = {
    'undo-off': ({ store }) => (store.undoMs = 0),
    'old-cluster': ({ store }) => (store.clusterVersion = 6),
    damaged: ({ store }) => store.objects.delete(store.list('v/data/')[0]?.key ?? ''),
  }
  for (const [reason, cause] of Object.entries(finals)) {
    it(`works without undo, and says so first: ${reason} (snapshot rule 2)`, () =>
      simulate(async (rig) => {
        const volumes = await prepare(rig)
        cause(rig)
        const beforeFinal = (why: string): Promise<void> => Promise.reject(new Error(why))
        expect(await volumes.remove('v', { beforeFinal }).catch(String)).to.include(reason)
        expect(await volumes.info('v')).to.include({ state: 'ready' })
        expect(await volumes.remove('v')).to.deep.equal({ keptAs: null, reason })
        expect(rig.store.list('v/')).to.deep.equal([])
      }))
  }

  it('keeps two volumes of one name and second apart, and none with `now`', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      for (const now of [false, false, true]) {
        await volumes.delete('v', { now })
        await volumes.clone('v@old', 'v')
      }
      const [first, second, third] = await readyOf(volumes)
      await expectFilled(rig, first, 2)
      await expectFilled(rig, second, 1)
      expect(third).to.equal(undefined)
    }))
})

describe('a rollback', () => {
  it('is finished by a repeat, at whichever commit its client is killed (snapshot rule 3)', () =>
    atEachCommit(
      (volumes) => volumes.rollback('v@old'),
      async (rig, volumes) => {
        const { state, rollingBackTo } = await volumes.info('v')
        // So small a volume changes in one commit, and its content would not show a rollback that is under way.
        const { rollback } = JSON.parse(rig.store.get('v/head').text) as { rollback?: object }
        expect(state).to.equal(rollback === undefined ? 'ready' : 'creating')
        if (state === 'ready') expect([...new Set(await rig.stored())].join()).to.be.oneOf(['1', '2'])
        else expect([rollingBackTo, await codeOf(volumes.open('v'))]).to.deep.equal(['v@old', 'CONDITION_FAILED'])
        await volumes.rollback('v@old')
        await expectFilled(rig, 'v', 1)
        await expectFilled(rig, (await readyOf(volumes))[0], 2)
      },
    ))

  it('refuses an attached volume, and fences its client when forced (snapshot rule 3)', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      const open = await rig.client().volumes.open('v')
      expect(await codeOf(volumes.rollback('v@old'))).to.equal('CONDITION_FAILED')
      await open.write(0, filled(volumeBytes, 3))
      await open.flush()
      const { savedAs } = await volumes.rollback('v@old', { force: true })
      expect(await codeOf(open.write(0, filled(1, 4)).then(() => open.flush()))).to.equal('FENCED')
      await expectFilled(rig, savedAs, 3)
      await expectFilled(rig, 'v', 1)
    }))

  it('saves the last flush of a session that it forces out (snapshot rule 3)', () =>
    forceOutSession(async (volumes) => (await volumes.rollback('v@old', { force: true })).savedAs))

  it('gives the volume a writer that no earlier client has (snapshot rule 3)', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      // A client that has detached may still merge.
      const writerOf = (): string => (JSON.parse(rig.store.get('v/head').text) as { writer: string }).writer
      const before = writerOf()
      await volumes.rollback('v@old')
      expect(writerOf()).not.to.equal(before)
    }))

  it('destroys nothing that was written after it saved the volume', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      expect(await codeOf(writeDuringSnapshot(rig, volumes).rollback('v@old'))).to.equal('CHANGED')
      await expectFilled(rig, 'v', 3)
    }))

  it('mends a damaged volume only when forced, and refuses a damaged snapshot', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      const damage = (name: string): boolean => rig.store.objects.delete(rig.store.list(`${name}/data/`)[0]?.key ?? '')
      damage('v')
      expect(await codeOf(volumes.rollback('v@old'))).to.equal('CORRUPT')
      expect(await volumes.rollback('v@old', { force: true })).to.include({ savedAs: null })
      damage('v@old')
      expect(await codeOf(volumes.rollback('v@old', { force: true }))).to.equal('CORRUPT')
      await expectFilled(rig, 'v', 1)
    }))

  it('changes nothing if the snapshot would exceed a quota', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      await volumes.delete('v')
      await volumes.create('v', { size: 1 })
      rig.store.quotaBytes = rig.store.bytes
      expect(await codeOf(volumes.rollback('v@old'))).to.equal('QUOTA_EXCEEDED')
      expect(await volumes.info('v')).to.include({ state: 'ready', size: 1 })
    }))
})

describe('a schedule', () => {
  const schedule = { everyMs: 60_000, keepMs: hourMs }

  it('gives one snapshot in each interval, returns with its volume, and passes to no clone', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      await volumes.schedule('v', schedule)
      for (let step = 0; step < 9; step++) await volumes.takeScheduled('v').then(() => rig.sleep(19_000))
      const taken = await readyOf(volumes)
      expect(taken).to.have.length(3)
      await expectFilled(rig, taken[2], 2)
      await volumes.rollback((await volumes.remove('v')).keptAs ?? '')
      expect((await volumes.info('v')).schedule).to.deep.equal(schedule)
      expect((await volumes.clone('v', 'w')).schedule).to.equal(undefined)
      await volumes.schedule('v', null)
      await rig.sleep(60_000)
      expect(await volumes.takeScheduled('v')).to.equal(undefined)
    }))

  it('needs cluster version 7, and sound times', () =>
    simulate(async (rig) => {
      const volumes = await prepare(rig)
      for (const wrong of [{ everyMs: 1000 }, { keepMs: 1 }, { keepMs: 4 * hourMs }, { everyMs: Number.NaN }])
        expect(await codeOf(volumes.schedule('v', { ...schedule, ...wrong }))).to.equal('INVALID_ARGUMENT')
      rig.store.clusterVersion = 6
      const codes = [await codeOf(volumes.schedule('v', schedule)), await codeOf(volumes.rollback('v@old'))]
      expect(codes).to.deep.equal(['INCOMPATIBLE_VERSION', 'INCOMPATIBLE_VERSION'])
    }))
})

describe('random removals and rollbacks with lost and late commits', () => {
  const first = Number(process.env['HOLDFAST_SEED'] ?? 1)
  for (const seed of [first, first + 1, first + 2]) {
    it(`lose no content that the volume had (seed ${seed})`, () =>
      simulate(async (rig) => {
        const volumes = await prepare(rig)
        const { volumes: faulty, port } = rig.client()
        const fates = ['lost-request', 'lost-reply', 'late'] as const
        port.fate = () => fates[Math.floor(rig.random.between(0, 40))] ?? 'done'
        const repeated = async (work: () => Promise<unknown>): Promise<void> => {
          while (!['none', 'NOT_FOUND'].includes(await codeOf(work()))) await rig.sleep(rig.random.between(0, 400))
        }
        const contents = new Map([['v@old', filled(volumeBytes, 1)]])
        for (let round = 3; round < 15; round++) {
          await write(volumes, round, Math.ceil(rig.random.between(1, volumeBytes)))
          const before = await rig.stored()
          const [target = 'v@old', wanted] = [...contents][Math.floor(rig.random.between(0, contents.size))] ?? []
          if (round % 2 === 0) await repeated(() => faulty.delete('v'))
          await repeated(() => faulty.rollback(target))
          expect(await rig.stored()).to.deep.equal(wanted)
          const added = (await readyOf(volumes)).filter((name) => !contents.has(name))
          for (const name of added) contents.set(name, await rig.stored(name))
          expect(added.map((name) => contents.get(name))).to.deep.include(before)
        }
      }, seed))
  }
})
