/** Local and exact reads against real storage nodes: who gets them, and how they fall back. */

import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import type { LocalDisks } from '../../../src/ports/files.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { OpenedVersion } from '../../../src/sdk/read/opened-version.ts'
import type { RealDisk } from '../../../src/sim/cluster/real-disk.ts'
import { content } from '../../support/content.ts'
import { chunkBytes, identityOf, SecureCluster } from './kit.ts'

describe('reads that a storage node does not verify', () => {
  const body = new Uint8Array(content(1, 4 * chunkBytes))
  const gateway = { tls: true, node: identityOf('gateway', 'g1') }
  let cluster: SecureCluster
  let admin: Store
  let disk: RealDisk
  let localReads: number

  const readFile: LocalDisks['read'] = async ({ extent, offset }, skip, length) =>
    disk.fileBytes(extent, offset + skip, length)!

  async function openBeside(peer: Parameters<SecureCluster['process']>[0], read = readFile) {
    const localDisks: LocalDisks = {
      has: (node) => node === 's1',
      read: (...range) => {
        localReads++
        return read(...range)
      },
    }
    const store = createClient({ ...cluster.process(peer), localDisks }, { meta: ['m1:7400'] })
    return (await cluster.run(store.get('photos', 'cat'))) as OpenedVersion
  }

  async function expectBody(opened: OpenedVersion) {
    expect(equalBytes(await cluster.run(opened.bytes()), body)).to.equal(true)
  }

  beforeEach(async () => {
    cluster = new SecureCluster('required')
    Object.assign(cluster, { scrubs: false })
    admin = await cluster.start()
    await cluster.run(admin.put('photos', 'cat', body, { write: 'all' }))
    await cluster.pass(2000)
    disk = cluster.storages[0]!.disks[0]!
    localReads = 0
  })

  it('take every chunk from the disk beside a gateway', async () => {
    await expectBody(await openBeside(gateway))
    expect(localReads).to.equal(4)
  })

  it('tell a user with an access key no location', async () => {
    const credentials = await cluster.run(admin.access.users.add('ann', { policies: ['admin'] }))
    await expectBody(await openBeside({ tls: true, credentials }))
    expect(localReads).to.equal(0)
  })

  const doubts: Record<string, LocalDisks['read']> = {
    'has other bytes': async (_location, _skip, length) => new Uint8Array(length),
    'is gone': () => Promise.reject(new Error('ENOENT')),
    hangs: () => new Promise(() => undefined),
  }
  for (const [doubt, read] of Object.entries(doubts)) {
    it(`fall back, and blame no replica, if the local file ${doubt}`, async () => {
      await expectBody(await openBeside(gateway, read))
      expect(localReads).to.be.above(0)
      expect(cluster.logged('replica failed a read')).to.deep.equal([])
      expect(cluster.logged('corrupt replica')).to.deep.equal([])
    })
  }

  it('let the node find a corrupt local replica', async () => {
    disk.rot(disk.intactIds()[0]!)
    await expectBody(await openBeside(gateway))
    expect(cluster.logged('corrupt replica')).to.have.length(1)
  })

  for (const isCorrupt of [false, true]) {
    it(isCorrupt ? 'let the node find a corrupt page' : 'read only the page that the caller can check', async () => {
      disk.rot(disk.intactIds()[0]!, false, isCorrupt ? 5000 : 100)
      const page = body.subarray(4096, 8192)
      const verdicts: boolean[] = []
      const isIntact = (bytes: Uint8Array) => {
        verdicts.push(equalBytes(bytes, page))
        return verdicts.at(-1)!
      }
      const opened = await openBeside(gateway)
      expect(await cluster.run(OpenedVersion.readChecked(opened, 4096, new Uint8Array(4096), isIntact))).to.deep.equal(
        page,
      )
      expect(verdicts).to.deep.equal(isCorrupt ? [false, true] : [true])
      expect(cluster.logged('corrupt replica')).to.have.length(Number(isCorrupt))
    })
  }
})
