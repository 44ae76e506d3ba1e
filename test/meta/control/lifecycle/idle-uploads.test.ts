/** Uploads whose clients have ended, on the real state machine in simulated time. */

import { expect } from 'chai'
import { noSettings, type SettingsChange } from '../../../../src/core/meta/schema/bucket-settings.ts'
import { userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { hex } from '../fake-node.ts'
import { always, ControlWorld } from '../world.ts'

const dayMs = 2400
const everything = new Uint8Array(0)
const described = { contentType: 'a/b', metadata: userMetadataOf([]) }

describe('idle uploads', () => {
  let world: ControlWorld
  let ids = 0
  const commitId = (): string => hex(++ids).slice(24).padEnd(32, '0')

  async function run(command: Parameters<ControlWorld['propose']>[0]): Promise<void> {
    const reply = await world.propose(command)
    if (!reply.ok) throw new Error(reply.message)
  }

  const configure = (name: string, more: Partial<SettingsChange>): Promise<void> =>
    run({ kind: 'configureBucket', name, change: { set: noSettings, documents: [], removed: [], ...more } })
  const abortAfter = (name: string, abortUploadDays: number, prefix = ''): Promise<void> => {
    const json = JSON.stringify([{ id: 'a', enabled: true, filter: { prefix }, abortUploadDays }])
    return configure(name, { documents: [{ name: 'lifecycle', json }] })
  }
  const begin = (bucket: string, key: string): Promise<void> =>
    run({ kind: 'createUpload', commitId: commitId(), bucket, key, attributes: {}, ...described })
  const uploadsOf = async (bucket: string) =>
    world.machine.queries.multipartUploads(world.machine.points.bucket(bucket)!.number, everything, everything, 1000)
  const keysOf = async (bucket: string): Promise<string[]> => (await uploadsOf(bucket)).map(({ key }) => key)
  const notice = async () => (await world.control.status()).notices.find(({ code }) => code === 'UPLOADS_ABANDONED')

  async function addPart(bucket: string, key: string): Promise<void> {
    const { id } = (await uploadsOf(bucket)).find((one) => one.key === key)!
    const content = { size: 0, etag: new Uint8Array(8), chunks: [], stagedPages: 0, copies: 1, concern: 'one' as const }
    const operations = [{ kind: 'put' as const, bucket, key, condition: always, ...content, ...described }]
    await run({
      kind: 'commitObjects',
      commitId: commitId(),
      lease: 0,
      operations,
      options: [{ part: { id, number: 1 } }],
    })
  }

  beforeEach(async () => {
    world = await ControlWorld.make([], { lifecycleDayMs: dayMs }, 5)
    await run({ kind: 'createBucket', name: 'old', commitId: commitId() })
    await run({ kind: 'raiseVersion', version: 6 })
    await run({ kind: 'createBucket', name: 'new', commitId: commitId() })
  })

  afterEach(() => world.stopWithoutErrors())

  it('are aborted a week after their last part, unless a rule covers them (rule 21)', async () => {
    await abortAfter('new', 30, 'slow/')
    const many = Array.from({ length: 40 }, (_, at) => `left-${at}`)
    for (const key of ['active', 'slow/a', ...many]) await begin('new', key)
    await world.advance(6.5 * dayMs)
    expect(await keysOf('new')).to.have.length(42)
    await addPart('new', 'active')
    await world.advance(dayMs)
    expect(await keysOf('new')).to.eql(['active', 'slow/a'])
    await world.advance(6.5 * dayMs)
    expect([await keysOf('new'), await notice()]).to.eql([['slow/a'], undefined])
  })

  for (const [what, interfere] of [
    ['a part', () => addPart('new', 'a')],
    ['a rule', () => abortAfter('new', 30)],
    ['a hold on deletes', () => run({ kind: 'reserveChunkIds', above: 2 ** 30 })],
  ] as const) {
    it(`stay if ${what} arrives after the leader has looked (rule 21)`, async () => {
      await begin('new', 'a')
      await addPart('new', 'a')
      const { context } = world.control.current!
      const propose = context.propose.bind(context)
      let hasRun = false
      Object.assign(context, {
        propose: async (...[command]: Parameters<typeof propose>) => {
          if (command.kind === 'abortIdleUploads') await interfere().then(() => (hasRun = true))
          return propose(command)
        },
      })
      await world.advance(8 * dayMs)
      expect([hasRun, await keysOf('new')]).to.eql([true, ['a']])
    })
  }

  it('stay in a bucket from before the upgrade, and are named until a rule aborts them', async () => {
    await begin('old', 'a')
    await world.advance(6 * dayMs)
    expect(await notice()).to.equal(undefined)
    await world.advance(2 * dayMs)
    expect((await notice())?.summary).to.match(/1 in bucket old .*bucket lifecycle old --abort-uploads 7/)
    const refused = await world.propose({ kind: 'abortIdleUploads', bucket: 'old', rulesIndex: 0, uploads: [] })
    expect([refused.ok, await keysOf('old')]).to.eql([false, ['a']])
    await abortAfter('old', 7)
    await world.advance(dayMs)
    expect([await keysOf('old'), await notice()]).to.eql([[], undefined])
  })
})
