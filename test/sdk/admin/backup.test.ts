/** `admin.backup`: which node serves it, and that a backup that succeeds is complete, whatever the nodes do. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { BackupReader, BackupWriter } from '../../../src/core/meta/schema/backup-format.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { createClient } from '../../../src/sdk/client.ts'
import type { BackupSummary } from '../../../src/sdk/api/admin-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { createFakeCluster, type FakeCluster } from '../fakes/cluster.ts'

type Behaviour = 'whole' | 'break' | 'cut' | 'flip' | 'foreign' | 'silent'

describe('admin.backup', () => {
  let cluster: FakeCluster
  let store: Store
  const asked: string[] = []
  /** Streams that no side has ended. */
  let open = 0

  beforeEach(async () => {
    cluster = await createFakeCluster(1)
    store = createClient(cluster.env, { meta: ['meta:7400'], retryMs: 20_000 })
    asked.length = 0
    open = 0
  })

  afterEach(() => store.close())

  const sum = (bytes: Uint8Array, into: Uint8Array, at: number): void => cluster.env.hasher.sumInto(bytes, into, at)

  function fileOf(node: string, clusterId: string): Uint8Array[] {
    const writer = new BackupWriter(sum)
    const of = {
      incarnation: 1,
      version: 2,
      index: 5,
      term: 1,
      createdMs: 1,
      objects: 0,
      bytes: 0,
      chunks: 0,
      members: [],
    }
    return [
      writer.head({ ...of, clusterId, node }),
      ...['a', 'b'].map((text) => writer.piece(utf8(text))),
      writer.end(),
    ]
  }

  /** A cluster whose meta nodes have these behaviours. The first is the leader. */
  function use(behaviours: Readonly<Record<string, Behaviour>>): void {
    const clusterId = '11'.repeat(16)
    const ids = Object.keys(behaviours)
    cluster.meta.admin.members = ids.map((id, at) => {
      return { id, addresses: [`${id}:1`], role: at === 0 ? 'leader' : 'follower', reachable: true }
    })
    cluster.meta.admin.status = { clusterId }
    for (const [id, behaviour] of Object.entries(behaviours)) {
      cluster.net.listeners.set(`${id}:1`, (path, control) => {
        expect(path).to.equal(metaMethods.backup.path)
        asked.push(id)
        const parts = fileOf(id, behaviour === 'foreign' ? '22'.repeat(16) : clusterId)
        const onBytes = (): void => {
          if (behaviour === 'silent') return
          const sent = behaviour === 'cut' || behaviour === 'break' ? parts.slice(0, 2) : parts
          for (const [i, part] of sent.entries()) {
            const data = behaviour === 'flip' && i === 2 ? part.map((byte, at) => (at === 6 ? byte ^ 4 : byte)) : part
            control.reply(metaMethods.backup.encodeReply({ data }))
          }
          if (behaviour === 'break') control.break(new StoreError('UNAVAILABLE', 'the node was killed'))
          else control.end()
        }
        open++
        return { onBytes, onGone: () => open-- }
      })
    }
  }

  /** The bytes that the consumer keeps. It discards failed attempts. */
  async function backup(): Promise<{ summary: BackupSummary; attempts: number }> {
    let kept: Uint8Array[] = []
    let attempts = 0
    const summary = await store.admin.backup(async (bytes) => {
      attempts++
      const got: Uint8Array[] = []
      for await (const piece of bytes) got.push(piece)
      kept = got
    })
    const reader = new BackupReader(sum)
    for (const piece of kept) reader.push(piece)
    reader.finish()
    expect(summary.fileBytes).to.equal(kept.reduce((total, { length }) => total + length, 0))
    return { summary, attempts }
  }

  it('comes from a follower', async () => {
    use({ m1: 'whole', m2: 'whole' })
    expect((await backup()).summary.node).to.equal('m2')
    expect(asked).to.deep.equal(['m2'])
  })

  for (const behaviour of ['break', 'cut', 'flip', 'foreign', 'silent'] as const) {
    it(`restarts at the next node when a backup is incomplete: ${behaviour}`, async () => {
      use({ m1: 'whole', m2: behaviour })
      const { summary, attempts } = await backup()
      expect([summary.node, attempts, asked]).to.deep.equal(['m1', 2, ['m2', 'm1']])
    })
  }

  it('fails with the error of each node when none delivers a complete backup', async () => {
    use({ m1: 'cut', m2: 'break' })
    const error = await backup().catch((failure: unknown) => failure as StoreError)
    expect(error).to.be.instanceOf(StoreError)
    expect((error as StoreError).message).to.match(/m2: .*killed.*m1: .*cut off/)
  })

  it('fails at once when the consumer fails, because a retry cannot fix a full disk', async () => {
    use({ m1: 'silent', m2: 'silent' })
    const full = new StoreError('NO_SPACE', 'the disk is full')
    const error = await store.admin.backup(() => Promise.reject(full)).catch((failure: unknown) => failure)
    expect(error).to.equal(full)
    expect(asked.length).to.be.at.most(1)
    expect(open, 'streams left open').to.equal(0)
  })
})
