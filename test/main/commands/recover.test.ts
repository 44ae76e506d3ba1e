/** Recovery of a real data directory: damage that destroys no record loses no data. */

import { expect } from 'chai'
import { cp, mkdtemp, readdir, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { MetaConfig } from '../../../src/config/types.ts'
import { metaStores } from '../../../src/main/node/meta-stores.ts'
import type { Env } from '../../../src/ports/env.ts'
import { Formation } from '../../../src/meta/peers/formation.ts'
import { type Identity, logFormats, readIdentity, writeIdentity } from '../../../src/meta/common/identity.ts'
import { openBackend } from '../../../src/meta/wal/backend.ts'
import { createMachine } from '../../../src/meta/state/machine.ts'
import { repairMeta, type Presence, recoverMeta } from '../../../src/meta/recovery/recover.ts'
import { bucketsTo, lastIndex, makeSurvivor } from '../../meta/recovery/survivor.ts'
import { codeOf } from '../../support/outcomes.ts'

const drop = { dropDamaged: true }

describe('meta recover on real files', () => {
  let base = ''
  let directory = ''

  before(async () => {
    base = await mkdtemp(join(tmpdir(), 'holdfast-recover-'))
    await makeSurvivor(metaStores(join(base, 'whole')), lastIndex, logFormats.segments)
  })

  beforeEach(async () => {
    directory = join(base, 'survivor')
    await rm(directory, { recursive: true, force: true })
    await cp(join(base, 'whole'), directory, { recursive: true })
  })

  after(() => rm(base, { recursive: true, force: true }))

  /** Names of the files in `store` that begin with `start`. */
  async function filesOf(store: string, start: string): Promise<string[]> {
    const names = await readdir(join(directory, store))
    return names.filter((name) => name.startsWith(start)).map((name) => join(directory, store, name))
  }

  async function buckets(): Promise<string[]> {
    const machine = createMachine(metaStores(directory))
    await machine.open()
    const found = await machine.queries.buckets('', 99)
    await machine.close()
    return found.map(({ name }) => name)
  }

  for (const [name, start, damage] of [
    ['a CURRENT that was cut off', 'CURRENT', (path: string) => truncate(path, 5)],
    ['a lost MANIFEST', 'MANIFEST', (path: string) => rm(path)],
  ] as const) {
    it(`recreates the lock of the log: ${name}`, async () => {
      for (const path of await filesOf('raft-lock', start)) await damage(path)
      const report = await recoverMeta(metaStores(directory))
      expect(report).to.deep.include({ lastIndex, damaged: [] })
      expect(await buckets()).to.deep.equal(bucketsTo(lastIndex))
    })
  }

  it('drops no record while a member is known only from the log', async () => {
    const { files } = metaStores(directory)
    const identity = (await readIdentity(files, 'test')) as Identity
    const founders = { members: identity.config.members.slice(0, 1), outgoing: [] }
    await writeIdentity(files, { ...identity, config: founders })
    for (const path of await filesOf('state', 'CURRENT')) await rm(path)
    const presenceAt = (): Promise<Presence> => Promise.resolve('runs')
    const refusal = await repairMeta(metaStores(directory), { presenceAt, ...drop }, false).catch(String)
    expect(refusal).to.contain('other members are still there (m2 runs, m3 runs)')
    expect(await filesOf('state', 'CURRENT')).to.deep.equal([])
  })

  it('lets no node start on a repaired state before recovery has finished', async () => {
    const config = { id: 'm1', witness: false, peers: [], advertise: [], listen: 'm1:1' } as unknown as MetaConfig
    const start = (): Promise<unknown> => new Formation({} as Env, metaStores(directory).files, config, 2).load()
    for (const path of await filesOf('state', 'CURRENT')) await rm(path)
    await repairMeta(metaStores(directory), drop, false)
    expect(await start().catch(String)).to.contain('dropped records here and did not finish')
    await recoverMeta(metaStores(directory), drop)
    expect(await codeOf(start())).to.equal('none')
  })

  for (const pointer of [undefined, 'statd-1']) {
    it(`says where the state is when the file that names it holds ${pointer ?? 'nothing, being gone'}`, async () => {
      await rename(join(directory, 'state'), join(directory, 'state-1'))
      if (pointer !== undefined) await writeFile(join(directory, 'state-current'), pointer)
      const refusal = await recoverMeta(metaStores(directory), drop).catch(String)
      expect(refusal).to.contain('"printf state-1 > state-current"')
      await writeFile(join(directory, 'state-current'), 'state-1')
      expect(await recoverMeta(metaStores(directory))).to.deep.include({ lastIndex, damaged: [] })
      expect(await buckets()).to.deep.equal(bucketsTo(lastIndex))
    })
  }

  it('respects a lock held by another process, however damaged', async () => {
    const place = await openBackend(metaStores(directory), logFormats.segments)
    for (const path of await filesOf('raft-lock', 'CURRENT')) await truncate(path, 5)
    expect(await codeOf(recoverMeta(metaStores(directory)))).to.equal('LOCKED')
    await place.close()
    expect((await recoverMeta(metaStores(directory))).lastIndex).to.equal(lastIndex)
  })

  for (const [name, damage] of [
    ['missing', (path: string) => rm(path)],
    ['cut off', (path: string) => truncate(path, 5)],
  ] as const) {
    it(`keeps all of a state whose CURRENT is ${name}`, async () => {
      for (const path of await filesOf('state', 'CURRENT')) await damage(path)
      expect(await codeOf(recoverMeta(metaStores(directory)))).to.equal('CORRUPT')
      const { lost, firstLost } = await repairMeta(metaStores(directory), drop, true)
      expect(lost.join()).to.match(/^CURRENT: only the name MANIFEST-\d+/)
      expect(firstLost).to.equal(false)
      await repairMeta(metaStores(directory), drop, false)
      expect(await recoverMeta(metaStores(directory), drop)).to.deep.include({ lastIndex, appliedIndex: lastIndex })
      expect(await buckets()).to.deep.equal(bucketsTo(lastIndex))
    })
  }
})
