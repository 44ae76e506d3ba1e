/** Stripes that belong to no object yet: those of an open multipart upload, and those of staged pages. */

import { expect } from 'chai'
import { concatBytes } from '../../../../src/base/bytes.ts'
import { MetaClient } from '../../../../src/sdk/meta/session.ts'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { assertContent, assertSpread, stored, untilStored } from '../../../meta/control/erasure/kit.ts'
import { crash, fsckOf, idAt, nodeAt, pauseRepair, rot } from '../../../meta/control/verify/stripes-kit.ts'
import { bucket, chunkBytes, type ListedStripe, type StripeCluster } from '../../../support/stripes.ts'
import { onCoded } from './kit.ts'

type Request = holdfast.v1.CommitRequest.$Properties
/** Writes `bytes` to the key `a`. `meanwhile` runs when their stripes exist, and the object does not. */
type Write = (cluster: StripeCluster, bytes: Uint8Array, meanwhile: () => Promise<unknown>) => Promise<unknown>

const tuning = { stripeBytesMin: chunkBytes }
const bodyBytes = 8 * chunkBytes

/** Resolves to the error code of `work`, or to `OK`. */
function codeOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'OK',
    (error: { code?: string }) => error.code ?? Promise.reject(error as Error),
  )
}

/** Runs `before` ahead of the first commit of staged pages. It may change the request. */
async function atStagedCommit<T>(before: (request: Request) => unknown, work: () => Promise<T>): Promise<T> {
  // oxlint-disable-next-line typescript/unbound-method
  const { call } = MetaClient.prototype
  let hook: Promise<unknown> | undefined
  MetaClient.prototype.call = async function (this: MetaClient, kind, request, options) {
    const isStaged = kind === 'commit' && Boolean((request as Request).operations?.[0]?.put?.stagedPages)
    if (isStaged && hook === undefined) await (hook = Promise.resolve(before(request as Request)))
    return call.call(this, kind, request, options) as never
  }
  try {
    return await work()
  } finally {
    MetaClient.prototype.call = call
    expect(hook, 'a commit of staged pages').not.to.equal(undefined)
    await hook
  }
}

const stager = (cluster: StripeCluster) => cluster.client('stager', {}, { ...tuning, inlineChunksMax: 1 })

async function openUpload(cluster: StripeCluster, bytes: Uint8Array) {
  const store = cluster.client('uploader', {}, tuning)
  const upload = await store.uploads.create(bucket, 'a')
  const part = await store.uploads.putPart(upload, 1, bytes)
  await store.close()
  expect(await cluster.stripes()).to.have.length(2)
  return { upload, part }
}

const writes: Record<string, Write> = {
  'an open upload': async (cluster, bytes, meanwhile) => {
    const { upload, part } = await openUpload(cluster, bytes)
    await meanwhile()
    return cluster.store.uploads.complete(upload, [part])
  },
  'a staged put': (cluster, bytes, meanwhile) =>
    atStagedCommit(meanwhile, () => stager(cluster).put(bucket, 'a', bytes)),
  'a staged part': async (cluster, bytes, meanwhile) => {
    const { uploads } = stager(cluster)
    const upload = await uploads.create(bucket, 'a')
    return uploads.complete(upload, [await atStagedCommit(meanwhile, () => uploads.putPart(upload, 1, bytes))])
  },
}

async function firstStripe(cluster: StripeCluster): Promise<ListedStripe> {
  const stripes = await cluster.stripes()
  expect(stripes).to.have.length(2)
  return stripes[0] as ListedStripe
}

async function collect(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const all: Uint8Array[] = []
  for await (const piece of pieces) all.push(Uint8Array.from(piece))
  return concatBytes(all)
}

for (const [what, write] of Object.entries(writes)) {
  describe(`the stripes of ${what}`, () => {
    it(
      'are rebuilt, and leave a node that is drained',
      onCoded({ nodes: 9, disksPerNode: 1, scrubs: true }, async (cluster) => {
        const bytes = cluster.content(bodyBytes)
        await write(cluster, bytes, async () => {
          const stripe = await firstStripe(cluster)
          for (const position of [0, 5]) rot(cluster, stripe, position)
          await cluster.until('they are rebuilt', () =>
            stripe.members.every(({ id }) => cluster.holders(id).length > 0),
          )
          const node = nodeAt(stripe, 1)
          await cluster.store.admin.nodes.drain(node)
          await cluster.until('the node is empty', () => cluster.node(node).disks[0]?.intactIds().length === 0)
          await untilStored(cluster, 12)
          assertSpread(cluster, await cluster.stripes())
        })
        await assertContent(cluster.store, 'a', bytes)
      }),
    )

    it(
      'count in the summaries, and fsck finds their damage',
      onCoded({}, async (cluster) => {
        await write(cluster, cluster.content(bodyBytes), async () => {
          const { admin, erasure } = cluster.store
          await cluster.sleep(2000)
          expect(await erasure.status(bucket)).to.include({ codedBytes: bodyBytes, pendingBytes: 0 })
          const { chunks, tolerance } = await admin.status()
          expect([chunks.full, chunks.total, tolerance?.data.disks]).to.eql([12, 12, 2])
          expect(await fsckOf(cluster, '--deep')).to.include({ verdict: 'whole', code: 0 })
          await pauseRepair(cluster)
          rot(cluster, await firstStripe(cluster), 0)
          const { verdict, lost } = await fsckOf(cluster, '--deep')
          expect([verdict, lost]).to.eql(['corrupt', 0])
          await cluster.until('"can lose" knows', async () => (await admin.status()).tolerance?.data.disks === 1)
        })
      }),
    )

    it(
      'return to replicas when the policy ends',
      onCoded({}, async (cluster) => {
        const bytes = cluster.content(bodyBytes)
        await write(cluster, bytes, async () => {
          await firstStripe(cluster)
          await cluster.store.erasure.off(bucket)
          await untilStored(cluster, 24)
          expect(await cluster.stripes()).to.eql([])
        })
        await assertContent(cluster.store, 'a', bytes)
      }),
    )
  })
}

describe('the stripes of an open upload', () => {
  it(
    'are decoded for a reader of their part',
    onCoded({}, async (cluster) => {
      const bytes = cluster.content(bodyBytes)
      const { upload, part } = await openUpload(cluster, bytes)
      await crash(cluster, nodeAt(await firstStripe(cluster), 0))
      const read = await collect(await cluster.store.uploads.readPart(upload, part))
      expect(Buffer.from(read).equals(bytes)).to.equal(true)
    }),
  )

  it(
    'are reported as lost below k members, and the report ends with the upload',
    onCoded({ scrubs: true }, async (cluster) => {
      const { upload } = await openUpload(cluster, cluster.content(bodyBytes))
      const stripe = await firstStripe(cluster)
      await pauseRepair(cluster)
      for (const position of [0, 1, 4]) rot(cluster, stripe, position)
      const lost = async (): Promise<number> => (await cluster.store.admin.status()).chunks.lost
      await cluster.until('the data members are lost', async () => (await lost()) === 2)
      expect(await fsckOf(cluster)).to.include({ verdict: 'lost', lost: 2 })
      await cluster.store.uploads.abort(upload)
      await cluster.until('nothing is lost', async () => (await lost()) === 0)
    }),
  )

  const endings: Record<
    string,
    (cluster: StripeCluster, open: Awaited<ReturnType<typeof openUpload>>) => Promise<unknown>
  > = {
    'its abort': ({ store }, { upload }) => store.uploads.abort(upload),
    'the removal of its bucket': ({ store }) => store.buckets.delete(bucket),
    'a completion without their part': async ({ store }, { upload }) =>
      store.uploads.complete(upload, [await store.uploads.putPart(upload, 2, new Uint8Array(0))]),
  }
  for (const [what, end] of Object.entries(endings)) {
    it(
      `go with ${what}`,
      onCoded({}, async (cluster) => {
        await end(cluster, await openUpload(cluster, cluster.content(bodyBytes)))
        await untilStored(cluster, 0)
        expect(await cluster.stripes()).to.eql([])
      }),
    )
  }
})

describe('the commit of staged stripes', () => {
  /** The staged page is given up, with its parity. */
  async function expectRefused(cluster: StripeCluster, code: string, put: Promise<unknown>): Promise<void> {
    expect(await codeOf(put)).to.equal(code)
    await untilStored(cluster, 0)
    expect(await cluster.stripes()).to.eql([])
  }

  it(
    'is refused in another bucket',
    onCoded({}, async (cluster) => {
      await cluster.store.buckets.create('other')
      const forge = ({ operations }: Request): unknown => Object.assign(operations?.[0]?.put ?? {}, { bucket: 'other' })
      const put = atStagedCommit(forge, () => stager(cluster).put(bucket, 'a', cluster.content(bodyBytes)))
      await expectRefused(cluster, 'INVALID_ARGUMENT', put)
    }),
  )

  it(
    'is refused as a part of another upload',
    onCoded({}, async (cluster) => {
      const { uploads } = stager(cluster)
      const [upload, { uploadId }] = [await uploads.create(bucket, 'a'), await uploads.create(bucket, 'a')]
      const forge = ({ operations }: Request): unknown => Object.assign(operations?.[0]?.put?.part ?? {}, { uploadId })
      const put = atStagedCommit(forge, () => uploads.putPart(upload, 1, cluster.content(bodyBytes)))
      await expectRefused(cluster, 'INVALID_ARGUMENT', put)
    }),
  )

  it(
    'fails after the removal of the bucket',
    onCoded({}, async (cluster) => {
      const remove = (): Promise<void> => cluster.store.buckets.delete(bucket)
      const put = atStagedCommit(remove, () => stager(cluster).put(bucket, 'a', cluster.content(bodyBytes)))
      await expectRefused(cluster, 'NOT_FOUND', put)
    }),
  )

  it(
    'never makes an object of a stripe that cannot be decoded',
    onCoded({ scrubs: true }, async (cluster) => {
      const bytes = cluster.content(bodyBytes)
      const destroy = async (): Promise<void> => {
        const stripe = await firstStripe(cluster)
        await pauseRepair(cluster)
        for (const position of [0, 1, 4]) rot(cluster, stripe, position)
        await cluster.until('the loss is known', async () => (await cluster.store.admin.status()).chunks.lost === 2)
        expect(stored(cluster)).not.to.include(idAt(stripe, 0))
      }
      // The put starts over.
      await atStagedCommit(destroy, () => stager(cluster).put(bucket, 'a', bytes))
      await assertContent(cluster.store, 'a', bytes)
    }),
  )
})
