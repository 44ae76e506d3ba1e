/** The repair of a meta directory of one member of three, on simulated storage. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import type { MemberRole } from '../../../src/core/raft/types.ts'
import { logFormats, readIdentity } from '../../../src/meta/common/identity.ts'
import { divergedFile } from '../../../src/meta/common/repair-files.ts'
import { bootRaft } from '../../../src/meta/raft/boot.ts'
import { toApplied } from '../../../src/meta/raft/pipelines.ts'
import { createMachine } from '../../../src/meta/state/machine.ts'
import { type NodeStores, openBackend } from '../../../src/meta/wal/backend.ts'
import { sectorBytes } from '../../../src/meta/wal/frames.ts'
import { prepareMetadata, type PrepareOptions } from '../../../src/server/metadata/prepare.ts'
import { offlineProcess, SimDataDirectory } from '../../../src/sim/world/directories.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { simEntropy } from '../../../src/sim/world/sinks.ts'
import { bucketsTo, lastIndex, makeSurvivor } from '../../meta/recovery/survivor.ts'

const ofThree = {
  member: { id: 'm1', state: 'member' },
  members: ['m1', 'm2', 'm3'].map((id) => ({ id, address: `${id}:1` })),
} as const

class Directory {
  readonly data = new SimDataDirectory('/data')
  readonly meta = this.data.at('meta')
  readonly entropy = simEntropy(new Seeded(1))
  readonly said: string[] = []
  host = offlineProcess()
  /** Holds the last few frames, which the state lacks. */
  tailCopy = { bytes: 2048, bootId: 'first' }

  static async make(roles?: readonly MemberRole[]): Promise<Directory> {
    const directory = new Directory()
    await makeSurvivor(directory.stores, 16, logFormats.segments, roles)
    return directory
  }

  get stores(): NodeStores {
    return { ...this.meta.metaStores(this.entropy, this.host), tailCopy: this.tailCopy }
  }

  prepare(assignment: PrepareOptions['assignment'] = ofThree): Promise<string | undefined> {
    const data = { ...this.data.port(this.entropy), metaStores: () => this.stores }
    return prepareMetadata({ data, disks: [], assignment, say: (line) => this.said.push(line) })
  }

  async removeSegment(number: number): Promise<void> {
    await (await this.stores.segments()).remove(number)
  }

  /** Prepares and boots it, and expects every entry. Resolves to the term. */
  async expectWhole(): Promise<number> {
    expect(await this.prepare()).to.equal(undefined)
    const { stores } = this
    const machine = createMachine(stores)
    await machine.open()
    const formed = { identity: await readIdentity(stores.files, 'start'), markReady: async () => {} }
    const { store, start } = await bootRaft(stores, formed, machine.durableIndex(), 0, logFormats.segments)
    await machine.apply((await store.read(machine.appliedIndex() + 1, lastIndex, 1 << 20)).map(toApplied))
    expect(machine.appliedIndex()).to.equal(lastIndex)
    expect((await machine.queries.buckets('', 99)).map(({ name }) => name)).to.eql(bucketsTo(lastIndex))
    expect((start.configs.at(-1) ?? start.base.config).config.members).to.have.length(3)
    await store.close()
    await machine.close()
    return start.hardState.term
  }
}

describe('server: the repair of a meta directory', () => {
  it('says nothing about an intact directory, and keeps its term', async () => {
    const directory = await Directory.make()
    expect(await directory.expectWhole()).to.equal(3)
    expect(directory.said).to.eql([])
  })

  it('loses no entry to a flipped bit in any frame', async () => {
    const { extents } = (await Directory.make()).meta
    for (const number of extents.numbers) {
      for (let at = 0; extents.peek(number)?.[at]; at += sectorBytes) {
        for (const offset of [9, 100]) {
          const directory = await Directory.make()
          directory.meta.extents.flip(number, at + offset)
          await directory.expectWhole()
        }
      }
    }
  })

  it('loses no entry to any missing segment', async () => {
    for (const number of (await Directory.make()).meta.extents.numbers) {
      const directory = await Directory.make()
      await directory.removeSegment(number)
      await directory.expectWhole()
    }
  })

  it('rebuilds any small file, and leaves the term of a vote that it may have forgotten', async () => {
    for (const name of (await Directory.make()).meta.files.names) {
      for (const content of [undefined, utf8(''), utf8('x'.repeat(600))]) {
        const directory = await Directory.make()
        directory.meta.files.replace(name, content)
        expect((await directory.expectWhole()) > 3, name).to.equal(name.startsWith('raft-hard'))
      }
    }
  })

  it('does not start a member of three whose log may have been longer before a reboot', async () => {
    const directory = await Directory.make()
    await directory.removeSegment(2)
    directory.tailCopy.bootId = 'second'
    for (const attempt of ['first', 'second']) expect(await directory.prepare(), attempt).to.include('is replaced')
    expect(directory.meta.setAsideLogs).to.eql([])
  })

  it('starts one of two members with a shortened log, unless the other is a witness (pair rule 7)', async () => {
    const [first, second] = [ofThree.members.slice(0, 1), ofThree.members.slice(1, 2)]
    for (const role of ['voter', 'witness'] as const) {
      const directory = await Directory.make(['voter', role])
      await directory.removeSegment(2)
      directory.tailCopy.bootId = 'second'
      const others = role === 'voter' ? { members: [...first, ...second] } : { members: first, witnesses: second }
      const refusal = await directory.prepare({ member: ofThree.member, ...others })
      expect(refusal?.includes('is damaged') ?? false, role).to.equal(role === 'witness')
    }
  })

  it('does not start a member whose state has diverged', async () => {
    const directory = await Directory.make()
    directory.meta.files.replace(divergedFile, utf8('1'))
    expect(await directory.prepare()).to.include('is replaced')
  })

  it('finds the state behind a wrong pointer, and keeps a state that it cannot rebuild', async () => {
    const directory = await Directory.make()
    const backend = await openBackend(directory.stores, logFormats.segments)
    const { store, recovered } = await backend.open(0)
    await store.compact(12, 3, recovered.configs[0]!)
    await backend.close()
    directory.meta.kv.rename('state', 'state-2')
    for (const pointer of [undefined, utf8(''), utf8('state-3')]) {
      directory.meta.files.replace('state-current', pointer)
      await directory.expectWhole()
    }
    directory.meta.kv.corrupt('state-2')
    expect(await directory.prepare()).to.include('cannot be rebuilt')
    expect(directory.meta.kv.names).to.include('state-2')
  })

  it('keeps the first and the last damaged state', async () => {
    const directory = await Directory.make()
    for (const name of ['state', 'state-1', 'state-2', 'state-3']) {
      directory.meta.kv.corrupt(name)
      await directory.expectWhole()
    }
    const kept = directory.meta.kv.names.filter((name) => name.includes('damaged'))
    expect(kept).to.have.members(['state.damaged-1', 'state-3.damaged-1'])
  })

  for (const part of ['state', 'log']) {
    it(`finishes the repair of the ${part} after a power failure at any step`, async () => {
      for (let step = 0, isDone = false; !isDone; step++) {
        const directory = await Directory.make()
        if (part === 'state') directory.meta.kv.corrupt('state')
        else await directory.removeSegment(2)
        const { device } = directory.data
        const work = device.work.bind(device)
        let left = step
        const cut = new Promise<boolean>((resolve) => {
          device.work = (...args) => (left-- > 0 ? work(...args) : new Promise(() => resolve(false)))
        })
        isDone = await Promise.race([cut, directory.prepare().then(() => true)])
        await new Promise(setImmediate)
        device.work = work
        directory.data.crash()
        await directory.expectWhole()
        if (isDone) expect(step).to.be.above(4)
      }
    })
  }
})
