/** Local and exact reads against real storage nodes: who gets them, and how they fall back. */

import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import { allowsExactRead } from '../../../src/core/volume/page-check.ts'
import type { LocalDisks } from '../../../src/ports/files.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createClient } from '../../../src/sdk/client.ts'
import { OpenedVersion } from '../../../src/sdk/read/opened-version.ts'
import { ExactCheck } from '../../../src/sdk/transport/exact-check.ts'
import type { RealDisk } from '../../../src/sim/cluster/real-disk.ts'
import { simHasher } from '../../../src/sim/world/sinks.ts'
import { content } from '../../support/content.ts'
import { chunkBytes, identityOf, SecureCluster } from './kit.ts'

describe('local and exact reads', () => {
  const body = new Uint8Array(content(1, 4 * chunkBytes))
  const gateway = { tls: true, node: identityOf('gateway', 'g1') }
  let cluster: SecureCluster
  let admin: Store
  let disk: RealDisk
  let localReads: number
  /** What nodes sent in answer to exact reads, before the client checked it. */
  let exactFrames: Uint8Array[]
  const { frame } = ExactCheck.prototype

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
    admin = await cluster.start()
    await cluster.run(admin.put('photos', 'cat', body, { write: 'all' }))
    await cluster.pass(2000)
    disk = cluster.storages[0]!.disks[0]!
    localReads = 0
    exactFrames = []
    ExactCheck.prototype.frame = function (bytes) {
      exactFrames.push(new Uint8Array(bytes))
      return frame.call(this, bytes)
    }
  })

  afterEach(() => {
    ExactCheck.prototype.frame = frame
  })

  it('take every chunk from the disk beside a gateway', async () => {
    await expectBody(await openBeside(gateway))
    expect(localReads).to.equal(4)
  })

  it("take a volume's ranges of one chunk from one replica", async () => {
    const asked = new Set<string>()
    const localDisks: LocalDisks = {
      has: () => true,
      read: ({ diskId }) => {
        asked.add(diskId)
        return Promise.reject(new Error('the node must send the bytes'))
      },
    }
    for (let clients = 0; clients < 8; clients++) {
      const store = createClient({ ...cluster.process(gateway), localDisks }, { meta: ['m1:7400'] })
      const opened = (await cluster.run(store.get('photos', 'cat'))) as OpenedVersion
      const bytes = await cluster.run(OpenedVersion.readSpan(opened, { start: 0, end: 65_536 }))
      expect(equalBytes(bytes, body.subarray(0, 65_536))).to.equal(true)
    }
    expect(asked.size).to.equal(1)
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

  /** Reads a range of the first chunk, and gives the node the checksum of `expected`. */
  async function readChecked(from: number, expected: Uint8Array): Promise<Uint8Array> {
    const sums = new Uint8Array(8)
    simHasher.sumInto(expected, sums, 0)
    const opened = await openBeside(gateway)
    const span = { start: from, end: from + expected.length }
    return cluster.run(OpenedVersion.readSpan(opened, span, { pageBytes: 4096, sums }))
  }

  for (const isCorrupt of [false, true]) {
    it(
      isCorrupt ? 'send no corrupt page, and quarantine it' : 'read only the page that the caller can check',
      async () => {
        disk.rot(disk.intactIds()[0]!, false, isCorrupt ? 5000 : 100)
        const page = body.subarray(4096, 8192)
        expect(await readChecked(4096, page)).to.deep.equal(page)
        expect(exactFrames).to.deep.equal([page])
        expect(cluster.logged('corrupt replica')).to.have.length(Number(isCorrupt))
      },
    )
  }

  it('get whole blocks, and blame no replica, if the checksum of the page is wrong', async () => {
    expect(await readChecked(4096, new Uint8Array(4096))).to.deep.equal(body.subarray(4096, 8192))
    expect(exactFrames).to.deep.equal([])
    expect(cluster.logged('corrupt replica')).to.deep.equal([])
  })

  it('are exact only for whole, aligned pages', () => {
    const allows = (offset: number, length: number, sumsBytes: number) =>
      allowsExactRead(offset, length, { pageBytes: 4096, sums: new Uint8Array(sumsBytes) })
    expect([allows(4096, 4096, 8), allows(0, 65_536, 128)]).to.deep.equal([true, true])
    const refused = [allows(1, 4096, 8), allows(0, 1, 8), allows(0, 512, 1), allows(0, 0, 0), allows(0, 69_632, 136)]
    expect(refused).to.not.include(true)
  })
})
