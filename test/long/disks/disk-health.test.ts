/**
 * A storage node loses one of its two disks, at run time or at its next start, and the disk is then replaced. The other
 * disk keeps serving, the lost replicas are rebuilt elsewhere, and `status` reports the failure while it lasts.
 */

import { mkdir, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import type { ClusterStatus, StatusDisk } from '../../../src/sdk/api/admin-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content } from '../../support/disk/world.ts'
import { expectWhole } from '../../support/fsck.ts'
import { cliPath, freePort, until } from '../../support/processes.ts'
import { mayAttach, stallCalls } from '../../support/disk/strace.ts'
import { requires } from '../../support/requires.ts'

const objectBytes = 300_000
const limits = ['--disk-suspect-after', '1s', '--disk-fail-after', '8s']

describe('real processes: one disk of two', () => {
  let cluster: TestCluster
  let store: Store
  let puts = 0
  let first = ''
  let second = ''

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 3, zones: 3 })
    first = join(cluster.directory, 'two', 'a')
    second = join(cluster.directory, 'two', 'b')
    const listen = `127.0.0.1:${await freePort()}`
    const place = ['--id', 'two', '--listen', listen, '--disk', `${first},${second}`, '--zone', 'z1']
    cluster.nodes.push({
      id: 'two',
      kind: 'storage',
      address: listen,
      listen,
      directory: join(cluster.directory, 'two'),
      args: ['storage', ...place, '--meta', cluster.meta.join(','), '--disk-probe', '300ms', ...limits],
      build: cliPath,
      env: {},
      running: undefined,
    })
    cluster.startNode('two')
    await cluster.untilUp()
    store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('disks')
  })

  after(async () => {
    await store?.close()
    await cluster?.stop()
  })

  async function put(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await store.put('disks', `k${++puts}`, content(puts, objectBytes))
  }

  async function allThere(): Promise<void> {
    for (let i = 1; i <= puts; i++) {
      const bytes = await (await store.get('disks', `k${i}`)).bytes()
      expect(Buffer.from(bytes).equals(Buffer.from(content(i, objectBytes))), `k${i}`).to.equal(true)
    }
  }

  function disksOf(status: ClusterStatus): readonly StatusDisk[] {
    return status.nodes.find((node) => node.id === 'two')?.disks ?? []
  }

  function failure(status: ClusterStatus): string {
    return status.codes.find(({ code }) => code === 'DISK_FAILED')?.summary ?? ''
  }

  async function restart(): Promise<void> {
    expect((await cluster.kill('two', 'SIGTERM')).code).to.equal(0)
    cluster.startNode('two')
    await cluster.untilReady('two')
  }

  it('is marked failed when its directory disappears, and repaired at once while the other disk serves', async () => {
    await until('both disks hold chunks', async () => {
      await put(4)
      return disksOf(await cluster.status()).every((disk) => disk.chunks > 0)
    })
    await rename(second, `${second}.unplugged`)
    const status = await until('the disk is failed', async () => {
      const now = await cluster.status()
      // On a busy machine the node itself may briefly miss heartbeats.
      const isUp = now.nodes.find((node) => node.id === 'two')?.health === 'up'
      return failure(now) === '' || !isUp ? undefined : now
    })
    // Either the probe or a put that starts a new extent detects the failure, so the reason varies.
    expect(failure(status)).to.match(/^failed: disk \d+ of two: .+; fix the cause/)
    expect(
      disksOf(status)
        .map((disk) => disk.state)
        .sort(),
    ).to.deep.equal(['failed', 'ok'])
    await cluster.untilFull()
    await put(6)
    await allThere()
    const shown = await cluster.ok(['node', 'ls'])
    expect(shown).to.match(/two .* up .* disk \d+ failed/)
    await expectWhole(cluster)
  })

  it('is reported by its id when it does not open at the next start', async () => {
    await rename(`${second}.unplugged`, second)
    await rename(join(second, 'index'), join(second, 'index.away'))
    await writeFile(join(second, 'index'), 'not a directory')
    await restart()
    const status = await cluster.status()
    expect(
      disksOf(status)
        .map((disk) => disk.state)
        .sort(),
    ).to.deep.equal(['failed', 'ok'])
    expect(failure(status)).to.match(/^failed: disk \d+ of two: .*index.*; fix the cause/)
    await put(4)
    await allThere()
  })

  it('is reported by its directory when not even its identity can be read', async () => {
    await rm(join(second, 'identity.copy'))
    const file = await open(join(second, 'identity'), 'r+')
    await file.write(Buffer.alloc(16, 0x5a), 0, 16, 8)
    await file.close()
    await restart()
    const status = await until('it is reported', async () => {
      const now = await cluster.status()
      return failure(now).includes('cannot be opened') ? now : undefined
    })
    expect(failure(status)).to.match(new RegExp(`:${second}[^;]*\\) cannot be opened: `))
    await put(4)
  })

  it('is healthy again with a new disk in its place', async () => {
    expect((await cluster.kill('two', 'SIGTERM')).code).to.equal(0)
    await rm(second, { recursive: true })
    await mkdir(second)
    // A real replacement takes a while, so wait until the replicas on the other disk are unavailable too.
    await until('its chunks are short', async () => {
      const { full, total } = (await cluster.status()).chunks
      return full < total
    })
    cluster.startNode('two')
    await cluster.untilReady('two')
    const status = await until('healthy', async () => {
      const now = await cluster.status()
      return now.verdict === 'healthy' && disksOf(now).length === 3 ? now : undefined
    })
    expect(status.codes).to.deep.equal([])
    expect(disksOf(status).filter((disk) => disk.state === 'ok')).to.have.length(2)
    expect(disksOf(status).find((disk) => disk.state !== 'ok')?.reason).to.equal('missing from its node')
    await put(4)
    await allThere()
    await expectWhole(cluster)
  })

  requires({ 'strace that may attach': mayAttach() }).it(
    'is marked failed when its syncs hang, with only four I/O threads, while the other disk serves',
    async () => {
      // After a start, a disk creates its next extent with the first chunk. Syncs of that file must stall too.
      const chunksOf = async (): Promise<Map<number, number>> =>
        new Map(
          disksOf(await cluster.status()).map(({ number, state, chunks }) => [number, state === 'ok' ? chunks : -1]),
        )
      const before = await chunksOf()
      await until('both disks have new chunks', async () => {
        await put(2)
        return [...(await chunksOf())].every(([disk, chunks]) => chunks < 0 || chunks > (before.get(disk) ?? 0))
      })
      const extents = (await readdir(first)).filter((name) => name.startsWith('extent-'))
      let stopping: Promise<unknown> | undefined
      const stalled = await stallCalls(
        cluster.pid('two'),
        'fdatasync,pwrite64,pwritev',
        extents.map((name) => join(first, name)),
      )
      try {
        const status = await until('the disk is failed', async () => {
          await put(2)
          await allThere()
          const now = await cluster.status()
          return failure(now) === '' ? undefined : now
        })
        expect(failure(status)).to.match(/^failed: disk \d+ of two: (writing|syncing|it hangs): no answer within \d/)
        expect(disksOf(status).filter((disk) => disk.state === 'ok')).to.have.length(1)
        await cluster.untilFull()
        const held = disksOf(await cluster.status()).find((disk) => disk.state === 'ok')?.chunks ?? 0
        await put(12)
        await until('the other disk takes chunks', async () => {
          const other = disksOf(await cluster.status()).find((disk) => disk.state === 'ok')
          return (other?.chunks ?? 0) > held
        })
        await allThere()
        const pid = cluster.pid('two')
        stopping = cluster.kill('two', 'SIGTERM')
        // The process stays a zombie until strace detaches.
        await until(
          'it has ended',
          async () => /^State:\tZ/m.test(await readFile(`/proc/${pid}/status`, 'utf8')),
          12_000,
        )
      } finally {
        await stalled.end()
        await stopping
      }
      cluster.startNode('two')
      await cluster.untilReady('two')
      await until('healthy', async () => (await cluster.status()).verdict === 'healthy')
      await allThere()
    },
  )

  it('does not start without any disk that opens, and says why in one line', async () => {
    await cluster.kill('two', 'SIGTERM')
    for (const directory of [first, second]) {
      await rm(join(directory, 'identity.copy'))
      const file = await open(join(directory, 'identity'), 'r+')
      await file.write(Buffer.alloc(16, 0x5a), 0, 16, 8)
      await file.close()
    }
    cluster.startNode('two')
    const ended = await cluster.ended('two')
    expect(ended.code).to.equal(6)
    expect(ended.stderr.trim().split('\n').at(-1)).to.match(/identity file is damaged/)
    await cluster.untilFull()
    await allThere()
  })
})
