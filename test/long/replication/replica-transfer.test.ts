/** Copies and comparisons of versions between two real clusters with TLS. Each test pairs two new buckets. */

import { randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { compareSites } from '../../../src/replication/copy/compare.ts'
import { copyVersion } from '../../../src/replication/copy/copy-version.ts'
import type { Link } from '../../../src/replication/copy/types.ts'
import type { BucketConfig } from '../../../src/sdk/api/bucket-types.ts'
import type { ObjectHead } from '../../../src/sdk/api/object-types.ts'
import type { ImportedObject, VersionName } from '../../../src/sdk/api/replication/replica-types.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { content, sha256 } from '../../support/content.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { TwoSites } from '../../support/two-sites.ts'

const MiB = 1024 * 1024
const versioned: BucketConfig = { versioning: 'Enabled' }
const locked: BucketConfig = { ...versioned, objectLock: {} }
const attributes = {
  contentType: 'text/x-kept',
  metadata: { colour: 'grün' },
  headers: { 'cache-control': 'max-age=60' },
  tags: { team: 'a' },
  retention: { mode: 'GOVERNANCE', untilMs: Date.now() + 86_400_000 },
  legalHold: true,
} as const
const pieces = [content(1, 4_300_001), content(2, 70_003), new Uint8Array(0), content(3, 9), content(4, 200_007)]

let sites: TwoSites
let a: Store
let b: Store
/** A client of B on the far side of the link. */
let across: Store
let bucket: string
let buckets = 0
let link: Link
let contentBytes: number

async function pair(source: BucketConfig = versioned, destination: BucketConfig = source): Promise<void> {
  bucket = `paired-${++buckets}`
  await Promise.all([a.buckets.create(bucket, { config: source }), b.buckets.create(bucket, { config: destination })])
  const terms = { id: randomBytes(16).toString('hex'), prefix: '', twoWay: false, peer: 'the other site' }
  await a.replica.pair(bucket, { ...terms, side: 0, role: 'primary' })
  await b.replica.pair(bucket, { ...terms, side: 1, role: 'replica' })
  contentBytes = 0
  link = {
    source: { store: a, bucket },
    destination: { store: across, bucket },
    session: await across.replica.open(bucket, { id: terms.id, generation: 1 }),
    onContent: async (bytes) => void (contentBytes += bytes),
    signal: new AbortController().signal,
  }
}

function nameOf({ key, versionId = 'null' }: { key: string; versionId?: string | undefined }): VersionName {
  return { key, versionId }
}

async function kinds(): Promise<string[]> {
  const found = []
  for await (const { kind } of compareSites(link.source, link.destination, { prefix: '', signal: link.signal })) {
    found.push(kind)
  }
  return found
}

async function putParts(key: string, encryption?: 'cluster'): Promise<VersionName> {
  const upload = await a.uploads.create(bucket, key, {
    encryption,
    checksum: { algorithm: 'CRC32', type: 'COMPOSITE' },
  })
  const checksumOf = (value: string, type: 'COMPOSITE' | 'FULL_OBJECT') =>
    ({ algorithm: 'CRC32', type, value }) as const
  const parts = await Promise.all(
    pieces.map((body, at) => {
      const digests = () => ({ checksum: checksumOf(`AAAAA${at}==`, 'FULL_OBJECT') })
      return a.uploads.putPart(upload, 2 * at + 1, body, { md5: true, digests })
    }),
  )
  const digests = () => ({ s3Etag: `${'c'.repeat(32)}-5`, checksum: checksumOf('AAAAAA==-5', 'COMPOSITE') })
  return nameOf(await a.uploads.complete(upload, parts, { digests }))
}

/** Copies a version, and checks its bytes, its parts and all of its record but the `differing` fields. */
async function expectCopied(name: VersionName, differing: readonly (keyof ObjectHead)[] = []): Promise<void> {
  expect(await copyVersion(link, name)).to.include({ outcome: 'applied' })
  const ignored: readonly string[] = ['version', 'owner', ...differing]
  const [original, copy] = await Promise.all(
    [a, b].map(async (store) => {
      const object = await store.get(bucket, name.key, name)
      const { parts } = await store.uploads.partsOf(bucket, name.key, name)
      return {
        head: Object.fromEntries(Object.entries(object.head).filter(([field]) => !ignored.includes(field))),
        sum: sha256(await object.bytes()),
        parts: parts.map((part) => ({ ...part, modifiedMs: 0 })),
      }
    }),
  )
  expect(copy).to.deep.equal(original)
}

function faithfulCopies(): void {
  it('keeps every attribute of an empty, a small and a large object', async () => {
    await pair(locked)
    const digests = () => ({ checksum: { algorithm: 'CRC32', type: 'FULL_OBJECT', value: 'AAAAAA==' } }) as const
    const sizes = [0, 1000, 4 * MiB + 1]
    for (const size of sizes) {
      await expectCopied(nameOf(await a.put(bucket, 'all', content(5, size), { ...attributes, md5: true, digests })))
      await expectCopied(nameOf(await a.put(bucket, 'none', content(6, size))))
    }
    expect(await b.head(bucket, 'all')).to.deep.include(attributes)
    expect(contentBytes).to.equal(2 * (1000 + 4 * MiB + 1))
    expect(await kinds()).to.deep.equal(Array(6).fill('equal'))
  })

  it('keeps the native etag of objects whose chunks have other sizes', async () => {
    await pair()
    const cases = [
      [{ chunkBytes: 65_536 }, 200_000],
      [{ chunkBytes: 65_536 }, 513 * 65_536 + 1],
      [{ chunkBytes: 8 * MiB }, 9 * MiB],
      [{ gatherBytes: MiB }, 3 * MiB],
    ] as const
    for (const [options, size] of cases) {
      const writer = await sites.a.connect(options)
      const body = content(7, size)
      try {
        const stored = await writer.put(bucket, 'uneven', [body])
        expect(stored.etag).to.not.equal((await a.contentTag(body)).etag)
        await expectCopied(nameOf(stored))
      } finally {
        await writer.close()
      }
    }
  })

  it('keeps the parts, ETag and checksums of a multipart object, and of a copy of it', async () => {
    await pair()
    await expectCopied(await putParts('parts'), ['etag'])
    await expectCopied(nameOf(await a.copy({ bucket, key: 'parts' }, { bucket, key: 'copy' })), ['etag'])
    expect(await kinds()).to.deep.equal(['equal', 'equal'])
    expect((await b.uploads.list(bucket)).entries).to.deep.equal([])
  })

  it("encrypts an encrypted object under the destination's key", async () => {
    await pair()
    for (const size of [0, 10, 5 * MiB]) {
      await expectCopied(nameOf(await a.put(bucket, 'secret', content(8, size), { encryption: 'cluster' })), ['etag'])
    }
    await expectCopied(await putParts('parts', 'cluster'), ['etag'])
    expect(await kinds()).to.deep.equal(Array(4).fill('equal'))
  })

  it('encrypts a plain object for a bucket with default encryption', async () => {
    for (const size of [0, 10, 5 * MiB, 'parts'] as const) {
      await pair(versioned, { ...versioned, encryption: 'cluster' })
      const name = size === 'parts' ? await putParts('plain') : nameOf(await a.put(bucket, 'plain', content(9, size)))
      await expectCopied(name, ['etag', 'encryption'])
      expect(await b.head(bucket, 'plain')).to.include({ encryption: 'cluster' })
      expect(await kinds()).to.deep.equal(['equal'])
    }
  })

  it('copies odd keys, and compares them in the order of their bytes', async () => {
    await pair({})
    const keys = [' ', '../up', '/a//b/', 'line\nbreak', 'x'.repeat(1024), '\uffee', '😀']
    for (const key of keys) await a.put(bucket, key, key)
    for (const key of keys.toSpliced(5, 1)) await expectCopied(nameOf({ key }))
    expect(await kinds()).to.deep.equal(keys.map((_, at) => (at === 5 ? 'missing' : 'equal')))
  })

  it('copies delete markers and versions in any order', async () => {
    await pair()
    const first = nameOf(await a.put(bucket, 'key', 'one'))
    await a.delete(bucket, 'key')
    await a.put(bucket, 'key', 'two')
    await a.delete(bucket, 'key')
    const listed = async (store: Store) =>
      (await store.listVersions(bucket)).entries.map((entry) => ({ ...entry, owner: undefined }))
    const entries = await listed(a)
    for (const entry of entries) expect(await copyVersion(link, entry)).to.include({ outcome: 'applied' })
    expect(await listed(b)).to.deep.equal(entries)
    await a.remove(bucket, [first])
    const gone = await copyVersion(link, first)
    expect(gone).to.deep.equal({ outcome: 'gone' })
    expect(await kinds()).to.deep.equal(['equal', 'equal', 'equal', 'extra'])
    const { sequence = 0 } = (await b.replica.version(bucket, first)) ?? {}
    expect(await link.session.remove({ ...first, sequence })).to.include({ outcome: 'applied' })
    expect(await kinds()).to.have.length(3)
  })

  it('lists a key with more versions than a page', async () => {
    await pair()
    await Promise.all(Array.from({ length: 1040 }, () => a.put(bucket, 'hot', '')))
    expect(await kinds()).to.deep.equal(Array(1040).fill('missing'))
  })
}

function repeatsAndChanges(): void {
  it('changes nothing in a repeat, and moves no data for a large object', async () => {
    await pair()
    const large = [nameOf(await a.put(bucket, 'large', content(10, MiB))), await putParts('parts')]
    const [marker] = await a.remove(bucket, [{ key: 'deleted' }])
    const names = [...large, nameOf(await a.put(bucket, 'small', 'small')), marker as VersionName]
    for (const name of names) await copyVersion(link, name)
    const before = await b.listVersions(bucket)
    contentBytes = 0
    for (const name of names) expect(await copyVersion(link, name)).to.include({ outcome: 'present' })
    expect(contentBytes).to.equal('small'.length)
    expect(await b.listVersions(bucket)).to.deep.equal(before)
  })

  it('gives each of many concurrent copies its own outcome, also in a stranded session', async () => {
    await pair()
    const puts = Array.from({ length: 60 }, (_, at) => a.put(bucket, `key-${at % 40}`, content(at, 100)))
    const names = (await Promise.all(puts)).map(nameOf)
    const copyAll = async (some: readonly VersionName[]): Promise<string[]> =>
      (await Promise.all(some.map((name) => copyVersion(link, name)))).map(({ outcome }) => outcome)
    await copyAll(names.filter((_, at) => at % 3 === 0))
    expect(await copyAll(names)).to.deep.equal(names.map((_, at) => (at % 3 === 0 ? 'present' : 'applied')))
    expect(await kinds()).to.deep.equal(Array(60).fill('equal'))
    const { id } = link.session.pairing
    await b.replica.promote(bucket, { id, forced: true })
    const late = await Promise.all(Array.from({ length: 10 }, (_, at) => a.put(bucket, `late-${at}`, 'late')))
    link = { ...link, session: await across.replica.open(bucket, { id, generation: 1, stranded: true }) }
    expect(await copyAll(late.map(nameOf))).to.deep.equal(Array(10).fill('applied'))
    expect((await b.listPage(bucket, { prefix: 'late-' })).entries).to.deep.equal([])
  })

  it('copies changed tags and locks, and creates nothing with updateOnly', async () => {
    await pair(locked)
    const name = nameOf(await a.put(bucket, 'key', content(11, MiB), attributes))
    expect(await copyVersion(link, name, { updateOnly: true })).to.include({ outcome: 'absent' })
    await copyVersion(link, name)
    for (const updateOnly of [true, false]) {
      const change = { tags: { updateOnly: String(updateOnly) }, legalHold: !updateOnly }
      await a.update(bucket, 'key', change)
      expect(await kinds()).to.deep.equal(['attributes'])
      expect(await copyVersion(link, name, { updateOnly })).to.include({ outcome: 'applied' })
      expect(await b.head(bucket, 'key')).to.deep.include(change)
      expect(await kinds()).to.deep.equal(['equal'])
    }
    expect(contentBytes).to.equal(MiB)
  })

  it('never mixes two null versions when the source is replaced during the copy', async () => {
    await pair({})
    const bodies = [content(12, 9 * MiB), content(13, 9 * MiB)] as const
    await a.put(bucket, 'key', bodies[0], { metadata: { body: '0' } })
    let replacing: Promise<unknown> | undefined
    const onContent = async (): Promise<void> => {
      await (replacing ??= a.put(bucket, 'key', bodies[1], { metadata: { body: '1' } }))
    }
    await copyVersion({ ...link, onContent }, nameOf({ key: 'key' }))
    const copy = await b.get(bucket, 'key')
    const isNew = copy.metadata['body'] === '1'
    expect(sha256(await copy.bytes())).to.equal(sha256(bodies[isNew ? 1 : 0]))
    expect(await kinds()).to.deep.equal([isNew ? 'equal' : 'content'])
    await copyVersion(link, nameOf({ key: 'key' }))
    expect(await kinds()).to.deep.equal(['equal'])
  })
}

function failures(): void {
  it('refuses an object under a customer key for good', async () => {
    await pair()
    const name = nameOf(await a.put(bucket, 'key', 'secret', { encryption: { customerKey: randomBytes(32) } }))
    const error = await failureOf(copyVersion(link, name))
    expect([error.code, error.details.reason, error.retryable]).to.deep.equal([
      'INVALID_ARGUMENT',
      'key-required',
      false,
    ])
    expect(await kinds()).to.deep.equal(['missing'])
  })

  it('sends no content for the retry of a copy that still conflicts', async () => {
    await pair({})
    const name = nameOf(await a.put(bucket, 'key', 'first'))
    await copyVersion(link, name)
    await a.put(bucket, 'key', content(16, MiB))
    const refused = await failureOf(copyVersion(link, name, { replace: 'never' }))
    contentBytes = 0
    const again = await failureOf(copyVersion(link, name, { replace: 'never', isRetry: true }))
    expect([again.code, again.outcome, contentBytes]).to.deep.equal(['CONFLICT', 'definite', 0])
    // The state machine's reply stays as it was released, so its advice has no argument.
    expect(refused.message).to.include(again.message.replace('verify BUCKET', 'verify'))
  })

  it('does not take a missing bucket for a removed version', async () => {
    const source = { store: a, bucket: 'no-such-bucket' }
    const error = await failureOf(copyVersion({ ...link, source }, nameOf({ key: 'key' })))
    expect(error.details.reason).to.equal('no-bucket')
  })

  it('refuses to copy a version whose tags the key may not read', async () => {
    await pair()
    const name = nameOf(await a.put(bucket, 'key', 'text', { tags: { team: 'a' } }))
    const Statement = [{ Effect: 'Allow', Action: ['s3:GetObject', 's3:GetObjectVersion'], Resource: '*' }]
    await a.access.policies.put('no-tags', JSON.stringify({ Version: '2012-10-17', Statement }))
    const { accessKeyId, secretAccessKey } = await a.access.users.add('reader', { policies: ['no-tags'] })
    const store = await sites.a.cluster.connect({ credentials: { accessKeyId, secretAccessKey } })
    try {
      expect(await (await store.get(bucket, 'key', name)).text()).to.equal('text')
      expect(await codeOf(copyVersion({ ...link, source: { store, bucket } }, name))).to.equal('PERMISSION_DENIED')
    } finally {
      await store.close()
    }
  })

  it('fences every call of an older session, also in the middle of a copy', async () => {
    await pair()
    const large = nameOf(await a.put(bucket, 'large', content(14, MiB)))
    const [marker] = await a.remove(bucket, [{ key: 'deleted' }])
    const names = [await putParts('parts'), large, nameOf(await a.put(bucket, 'small', 'small')), marker as VersionName]
    const open = () => across.replica.open(bucket, { id: link.session.pairing.id, generation: 1 })
    for (const name of names) {
      const session = await open()
      let fencing = name === marker ? open() : undefined
      await fencing
      contentBytes = 0
      const onContent = async (bytes: number): Promise<void> => {
        contentBytes += bytes
        await (fencing ??= open())
      }
      const error = await failureOf(copyVersion({ ...link, session, onContent }, name))
      expect([error.code, error.details.reason], name.key).to.deep.equal(['FENCED', 'import-fenced'])
      if (name === large) expect(contentBytes, 'the put does not start over').to.be.at.most(MiB)
    }
    expect(await codeOf(link.session.reportComplete(1))).to.equal('FENCED')
    expect(await kinds()).to.deep.equal(Array(4).fill('missing'))
    await until('no open upload', async () => (await b.uploads.list(bucket)).entries.length === 0, 10_000)
  })

  it('stops at the signal, and aborts its upload', async () => {
    await pair()
    for (const name of [await putParts('parts'), nameOf(await a.put(bucket, 'large', content(15, MiB)))]) {
      const stop = new AbortController()
      const onContent = (): Promise<void> => new Promise(() => stop.abort())
      expect(await codeOf(copyVersion({ ...link, signal: stop.signal, onContent }, name))).to.equal('CANCELLED')
    }
    expect(await kinds()).to.deep.equal(['missing', 'missing'])
    expect((await b.uploads.list(bucket)).entries).to.deep.equal([])
  })

  it('fails while the link is cut, and leaves no upload behind once it is restored', async () => {
    await pair()
    const name = await putParts('parts')
    const stop = new AbortController()
    const onContent = async (): Promise<void> => {
      sites.link.cut()
      stop.abort()
    }
    try {
      expect(await codeOf(copyVersion({ ...link, signal: stop.signal, onContent }, name))).to.equal('CANCELLED')
      expect((await b.uploads.list(bucket)).entries).to.have.length(1)
      const [near, far] = await Promise.all([
        sites.b.run(['ls']),
        sites.a.run(['ls', '--profile', 'b', '--timeout', '1s'], { env: { HOLDFAST_META: '' } }),
      ])
      expect([near.code, far.code], far.stderr).to.deep.equal([0, 5])
    } finally {
      sites.link.restore()
    }
    sites.link.slow(5)
    link = { ...link, session: await across.replica.open(bucket, { id: link.session.pairing.id, generation: 2 }) }
    await expectCopied(name, ['etag']).finally(() => sites.link.restore())
    await until('no open upload', async () => (await b.uploads.list(bucket)).entries.length === 0, 10_000)
  })

  it('rejects bad arguments and changes nothing', async () => {
    await pair()
    const name = nameOf(await a.put(bucket, 'key', 'text'))
    const object = (await a.replica.read(bucket, name))?.object?.attributes as ImportedObject
    const { session } = link
    async function* tooFew() {
      yield { size: 2, body: 'te' }
    }
    const calls = [
      () => a.replica.read(bucket, { key: 'key', versionId: '' }),
      () => b.replica.open(bucket, undefined as never),
      () => b.replica.open(bucket, { id: session.pairing.id, generation: -1 }),
      () => session.put(undefined as never, 'text'),
      () => session.put(object, 'too long'),
      () => session.put(object, 'text', { chunkSizes: [0] }),
      () => session.put(object, 'text', { replace: 'sometimes' as never }),
      () => session.putParts(object, tooFew()),
      () => session.remove(name as never),
    ]
    for (const call of calls) expect(await codeOf(call()), String(call)).to.equal('INVALID_ARGUMENT')
    expect(await kinds()).to.deep.equal(['missing'])
  })

  it('promotes, demotes and unpairs a bucket', async () => {
    await pair()
    const { id } = link.session.pairing
    await link.session.reportComplete(1234)
    const promoted = await b.replica.promote(bucket, { id, forced: true })
    expect(promoted).to.include({ role: 'primary', failovers: 1, side: 1 })
    expect(promoted.promotion).to.include({ completeToMs: 1234, forced: true })
    expect(await b.replica.pairing(bucket)).to.deep.equal(promoted)
    const demoted = await a.replica.setRole(bucket, { id, role: 'replica', failovers: 1, generation: 1 })
    expect(demoted).to.include({ role: 'replica', failovers: 1 })
    await b.replica.unpair(bucket)
    expect(await b.replica.pairing(bucket)).to.equal(undefined)
  })
}

describe('long: copies between two sites', () => {
  before(async () => {
    sites = await TwoSites.start({ secure: true })
    a = sites.a.store
    b = sites.b.store
    across = await sites.connectAcross()
  })

  after(async () => {
    await across?.close()
    await sites?.stop()
  })

  describe('a copy', faithfulCopies)
  describe('repeats and changes', repeatsAndChanges)
  describe('failures', failures)
})
