/** `holdfast watch` and `holdfast bucket feed`, and the SDK below them, on a real cluster. */

import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import { openStore } from '../../../src/main/open-store.ts'
import { feedDefault } from '../../../src/model/replication/changes.ts'
import type { Change } from '../../../src/sdk/api/replication/change-types.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import { codeOf } from '../../support/outcomes.ts'
import { useGateway } from '../../support/s3/gateway.ts'

describe('the change feed in the CLI and the SDK', () => {
  const kit = useGateway()
  const run = (line: string, more: Partial<Surroundings> = {}): Promise<Said> =>
    runHoldfast(line.split(' '), {
      connect: () => openStore({ meta: [kit.cluster.meta] }, { sessions: false }),
      ...more,
    })

  async function withFeed(): Promise<string> {
    const bucket = await kit.bucket()
    expect((await run(`bucket feed ${bucket} on`)).code).to.equal(0)
    return bucket
  }

  /** Presses Ctrl-C after `count` lines. */
  async function watch(line: string, count: number): Promise<Said & { lines: string[] }> {
    const lines: string[] = []
    let interrupt = (_code: number): void => undefined
    const said = await run(`watch ${line}`, {
      onInterrupt: (handler) => ((interrupt = handler), () => undefined),
      writeOut: async (bytes) => {
        if (lines.push(Buffer.from(bytes).toString()) === count) interrupt(130)
      },
    })
    return { ...said, lines }
  }

  it('switches the feed on and off, and keeps the limit that is not given', async () => {
    const bucket = await kit.bucket()
    const feed = async () => (await kit.store.buckets.get(bucket)).config.feed
    expect((await run(`bucket feed ${bucket}`)).out).to.match(/change feed +off/)
    expect((await run(`bucket feed ${bucket} on`)).out).to.include('at most 1000000 changes for 7 days')
    expect(await feed()).to.deep.equal(feedDefault)
    await run(`bucket feed ${bucket} on --max-age 90m`)
    await run(`bucket feed ${bucket} on --max-changes 50`)
    await run(`bucket versioning ${bucket} on`)
    for (const bad of ['on --max-age 5', 'on --max-age 10ms', 'on --max-changes 0', 'off --max-age 1h', 'maybe']) {
      expect((await run(`bucket feed ${bucket} ${bad}`)).code, bad).to.equal(2)
    }
    expect(await feed()).to.deep.equal({ maxAgeMs: 5_400_000, maxChanges: 50 })
    await run(`bucket feed ${bucket} off`)
    expect(await feed()).to.equal(undefined)
  })

  it('says what is wrong with a watch', async () => {
    const [plain, bucket] = [await kit.bucket(), await withFeed()]
    for (const [line, code, message] of [
      [plain, 4, `"holdfast bucket feed ${plain} on"`],
      ['no-such-bucket', 3, 'does not exist'],
      [`${bucket}/a --prefix b`, 2, 'given twice'],
      [`${bucket} --after nonsense`, 2, 'cursor is not valid'],
      [`${bucket} --after=`, 2, 'cursor'],
    ] as const) {
      const said = await run(`watch ${line}`)
      expect([said.code, said.out], line).to.deep.equal([code, ''])
      expect(said.err).to.include(message)
    }
  })

  it('prints changes under a prefix, and the cursor that continues after Ctrl-C', async () => {
    const bucket = await withFeed()
    for (const key of ['a/1', 'b/1', 'a/2']) await kit.store.put(bucket, key, 'four')
    const first = await watch(`${bucket}/a/ --after start`, 1)
    expect(first.code).to.equal(130)
    expect(first.lines.join('')).to.match(/^[-\d]{10} [:\d]{8} +put +client +4 B {2}a\/1\n$/)
    const [, cursor] = /^continue with --after (\S+)\n$/.exec(first.err)!
    const rest = watch(`${bucket} --prefix a/ --after ${cursor} --json`, 2)
    await kit.store.delete(bucket, 'a/1')
    const { lines, err } = await rest
    const changes = lines.map((line) => JSON.parse(line) as Change)
    expect([err, ...changes.map(({ kind, key }) => `${kind} ${key}`)]).to.deep.equal(['', 'put a/2', 'delete a/1'])
  })

  it('starts from now, and ends without an error at --timeout', async () => {
    const bucket = await withFeed()
    await kit.store.put(bucket, 'earlier', '')
    const { cursor } = await kit.store.changes(bucket)
    const said = await run(`watch ${bucket} --timeout 1500ms`)
    expect(said).to.deep.equal({ code: 0, out: '', err: `continue with --after ${cursor}\n` })
  })

  it('escapes the control characters of a key', async () => {
    const bucket = await withFeed()
    const key = 'a\n\u001b[2J\u009b\u202e\u{e0001}é'
    await kit.store.put(bucket, key, '')
    const [text] = (await watch(`${bucket} --after start`, 1)).lines
    const [json] = (await watch(`${bucket} --after start --json`, 1)).lines
    for (const line of [text, json]) expect(line).to.match(/^[ -~é]+\n$/)
    expect((JSON.parse(json!) as Change).key).to.equal(key)
  })

  it('reports each way of writing with the ids and ETags that reads show', async () => {
    const { store } = kit
    const bucket = await withFeed()
    await store.buckets.configure(bucket, { versioning: 'Enabled' })
    await store.put(bucket, 'plain', 'text')
    await store.put(bucket, 'secret', 'hidden', { encryption: 'cluster' })
    await store.copy({ bucket, key: 'plain' }, { bucket, key: 'copy' })
    const upload = await store.uploads.create(bucket, 'parts')
    await store.uploads.complete(upload, [await store.uploads.putPart(upload, 1, 'one part')])
    const { changes, remaining } = await store.changes(bucket, { after: 'start' })
    expect(changes.map(({ key, cause }) => `${key} ${cause}`).join()).to.equal(
      'plain client,secret client,copy copy,parts multipart',
    )
    for (const change of changes) {
      const { versionId, s3Etag, size, version } = await store.head(bucket, change.key)
      expect(change).to.include({ bucket, kind: 'put', versionId, s3Etag, size, version })
    }
    expect(remaining).to.deep.equal({ changes: 0, bytes: 0 })
  })

  it('ends a wait at a commit, at its limit, and when it is cancelled', async () => {
    const { store } = kit
    const bucket = await withFeed()
    const { cursor } = await store.changes(bucket)
    expect(await store.changes(bucket, { waitMs: 50 })).to.deep.include({ changes: [], cursor })
    const stop = new AbortController()
    const cancelled = codeOf(store.watch(bucket, { signal: stop.signal, prefix: 'other' }).next())
    const waiting = store.changes(bucket, { after: cursor, waitMs: 30_000 })
    await store.put(bucket, 'a', '')
    expect((await waiting).changes.map(({ key }) => key)).to.deep.equal(['a'])
    stop.abort()
    expect(await cancelled).to.equal('CANCELLED')
  })

  it('refuses options and limits that are out of range', async () => {
    const bucket = await withFeed()
    for (const options of [{ limit: 0 }, { limit: 1001 }, { waitMs: -1 }, { waitMs: 30_001 }, { prefix: 5 as never }]) {
      expect(await codeOf(kit.store.changes(bucket, options)), JSON.stringify(options)).to.equal('INVALID_ARGUMENT')
    }
    for (const feed of [{ maxAgeMs: 1000 }, { ...feedDefault, maxChanges: 0 }, { ...feedDefault, more: 1 }, true]) {
      expect(await codeOf(kit.store.buckets.configure(bucket, { feed: feed as never }))).to.equal('INVALID_ARGUMENT')
    }
  })
})
