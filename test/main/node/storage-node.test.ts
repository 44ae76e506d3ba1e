/** Decisions made when a storage node is assembled: disk reserve, I/O threads and opening disks. */

import { cp, mkdir, mkdtemp, readdir, rm, stat, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { ChurnSet } from '../../../src/base/churn-map.ts'
import { loadConfig } from '../../../src/config/load.ts'
import { storageConfig } from '../../../src/config/node-config.ts'
import { storageOptions } from '../../../src/config/options.ts'
import { createNodeEnv } from '../../../src/main/compose.ts'
import { ioShare, threadsWanted } from '../../../src/main/node/disks/io-threads.ts'
import { settleWithin, openDisks } from '../../../src/main/node/storage-disks.ts'
import { reserveOf } from '../../../src/model/disks/reserve.ts'
import { content, put } from '../../support/disk/world.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { codeOf } from '../../support/outcomes.ts'

const MiB = 1024 * 1024
const GiB = 1024 * MiB

describe('reserve of a disk', () => {
  it('is what is configured, at most 2 % of the filesystem and at least 64 MiB', () => {
    expect(reserveOf(GiB, 1000 * GiB)).to.equal(GiB)
    expect(reserveOf(GiB, 10 * GiB)).to.equal(Math.floor(0.2 * GiB))
    expect(reserveOf(GiB, GiB)).to.equal(64 * MiB)
    expect(reserveOf(0, 1000 * GiB)).to.equal(64 * MiB)
  })
})

describe('share of the I/O threads of a disk', () => {
  it('leaves a thread for other disks when one blocks; a single disk gets all', () => {
    expect(ioShare(4, 1)).to.equal(Number.POSITIVE_INFINITY)
    expect(ioShare(16, 1)).to.equal(10)
    for (const disks of [1, 2, 12]) expect(ioShare(threadsWanted(disks, true), disks, true)).to.equal(8)
    expect(ioShare(4, 2)).to.equal(3)
    expect(ioShare(16, 2)).to.equal(8)
    expect(ioShare(16, 12)).to.equal(3)
    for (let threads = 4; threads < 64; threads++) {
      for (let disks = 2; disks < 16; disks++) expect(ioShare(threads, disks)).to.be.within(3, threads - 1)
    }
  })
})

describe('disks at the start', () => {
  const never = new Promise<string>(() => undefined)
  const broken = (): Promise<string> => Promise.reject(new Error('broken'))

  it('are awaited until the slow-disk timeout has passed and another disk is open', async () => {
    const clock = new ManualClock()
    const ends = settleWithin(clock, [never, Promise.resolve('open'), broken()], 5000)
    clock.advance(5000)
    expect((await ends).map((end) => end?.status)).to.deep.equal([undefined, 'fulfilled', 'rejected'])
  })

  it('are waited for as long as it takes when no other one is open', async () => {
    const clock = new ManualClock()
    let open: (name: string) => void = () => undefined
    const slow = new Promise<string>((resolve) => {
      open = resolve
    })
    const ends = settleWithin(clock, [slow, broken()], 5000)
    clock.advance(5000)
    open('late')
    expect((await ends).map((end) => end?.status)).to.deep.equal(['fulfilled', 'rejected'])
  })

  describe('with duplicates', () => {
    let directory: string
    let one: string
    let other: string

    beforeEach(async () => {
      directory = await mkdtemp(join(tmpdir(), 'holdfast-disks-'))
      one = join(directory, 'one')
      other = join(directory, 'other')
      await mkdir(one)
    })

    afterEach(() => rm(directory, { recursive: true, force: true }))

    /** Opens these disks, stores three bytes on each and closes them again. */
    async function openAll(...disks: readonly string[]): Promise<void> {
      const env = { ...(await createNodeEnv({ level: 'error' })), underWay: new ChurnSet<object>() }
      const flags = { id: 's1', listen: '127.0.0.1:1', disk: disks.join(','), meta: '127.0.0.1:1' }
      try {
        const { engines } = await openDisks(env, storageConfig(loadConfig(storageOptions, { flags, environment: {} })))
        await Promise.all(engines.map((engine) => put(engine, 1, content(1, 3))))
        await Promise.all(engines.map((engine) => engine.close()))
      } finally {
        await env.net.close()
      }
    }

    it('take less than 10 MiB for a chunk of three bytes', async () => {
      await openAll(one)
      let taken = 0
      for (const name of await readdir(one, { recursive: true })) taken += (await stat(join(one, name))).blocks * 512
      expect(taken).to.be.within(1, 10 * MiB)
    })

    it('are refused when a link makes them the same directory', async () => {
      await symlink(one, other)
      expect(await codeOf(openAll(one, other))).to.equal('USAGE')
    })

    it('are refused when one is a copy of the other, which stays as it is', async () => {
      await openAll(one)
      await cp(one, other, { recursive: true })
      const refused = await openAll(one, other).then(undefined, (error: unknown) => error)
      expect(refused).to.include({ code: 'USAGE' })
      for (const named of [one, other, 'keep the other']) expect(String(refused)).to.include(named)
      await openAll(one)
      await openAll(other)
    })
  })
})
