/** With undo, `store.rewind` returns a bucket to each state that a model had, whatever happened in between. */

import { expect } from 'chai'
import fc from 'fast-check'
import type { Store } from '../../../src/sdk/api/types.ts'
import { simulated } from '../objects/kit.ts'
import { finish, mark, rewind, versions, weekMs } from './kit.ts'

type State = Record<string, string>

const customerKey = new Uint8Array(32).fill(7)
const writes = ['put', 'put', 'cluster', 'customer', 'multipart'] as const
const removals = ['delete', 'delete', 'remove version', 'remove version'] as const
const change = fc.record({
  kind: fc.constantFrom(...writes, ...removals, 'Enabled', 'Suspended', 'default encryption'),
  key: fc.constantFrom('a', 'a/b', 'é'),
  text: fc.constantFrom('', 'x', 'y'),
  pick: fc.nat(3),
})
type Change = typeof change extends fc.Arbitrary<infer T> ? T : never

const scenario = fc.record({
  phases: fc.array(fc.array(change, { minLength: 3, maxLength: 9 }), { minLength: 3, maxLength: 3 }),
  versioning: fc.constantFrom('never', 'later', 'at once'),
  deleteNewer: fc.boolean(),
  limit: fc.constantFrom(1, 2, 3, 5, 1000),
})

/** Changes a bucket, and follows S3's rules for its versions. */
class Model {
  /** Newest first. A delete marker has no text. */
  #versions: { key: string; id: string; text: string | undefined }[] = []
  readonly #store: Store
  readonly #bucket: string

  constructor(store: Store, bucket: string) {
    this.#store = store
    this.#bucket = bucket
  }

  get state(): State {
    const latest = new Map([...this.#versions].reverse().map(({ key, text }) => [key, text]))
    return Object.fromEntries([...latest].flatMap(([key, text]) => (text === undefined ? [] : [[key, text]])))
  }

  #drop(key: string, id: string): void {
    this.#versions = this.#versions.filter((one) => one.key !== key || one.id !== id)
  }

  async #write({ kind, key, text }: Change): Promise<{ readonly versionId?: string | undefined }> {
    const [store, bucket] = [this.#store, this.#bucket]
    if (kind === 'delete') {
      const [outcome] = await store.remove(bucket, [{ key }])
      if (outcome instanceof Error) throw outcome
      return outcome!
    }
    const encryption = kind === 'customer' ? { customerKey } : kind === 'cluster' ? kind : undefined
    if (kind !== 'multipart') return store.put(bucket, key, text, { encryption })
    const upload = await store.uploads.create(bucket, key)
    return store.uploads.complete(upload, [await store.uploads.putPart(upload, 1, text)])
  }

  async play(one: Change, mayVersion: boolean): Promise<void> {
    const [store, bucket, { kind, key, text, pick }] = [this.#store, this.#bucket, one]
    if (kind === 'Enabled' || kind === 'Suspended') {
      if (mayVersion) await store.buckets.configure(bucket, { versioning: kind })
    } else if (kind === 'default encryption') await store.buckets.configure(bucket, { encryption: 'cluster' })
    else if (kind === 'remove version') {
      const own = this.#versions.filter((version) => version.key === key)
      const versionId = own[pick % own.length]?.id ?? 'null'
      await store.remove(bucket, [{ key, versionId }])
      this.#drop(key, versionId)
    } else {
      const { versionId: id = 'null' } = await this.#write(one)
      this.#drop(key, id)
      const shown = kind === 'customer' ? `customer ${text}` : text
      this.#versions.unshift({ key, id, text: kind === 'delete' ? undefined : shown })
    }
  }
}

async function read(store: Store, bucket: string, key: string, versionId?: string): Promise<string> {
  const isCustomer = (await store.head(bucket, key, { versionId })).encryption === 'customer'
  const text = await (await store.get(bucket, key, { versionId, ...(isCustomer && { customerKey }) })).text()
  return isCustomer ? `customer ${text}` : text
}

async function present(store: Store, bucket: string): Promise<State> {
  const state: State = {}
  for await (const { key } of store.list(bucket)) state[key] = await read(store, bucket, key)
  return state
}

async function past(store: Store, bucket: string, at: number): Promise<State> {
  const state: State = {}
  for await (const entry of store.rewind.list(await store.rewind.begin(bucket, { at, readOnly: true }))) {
    state[entry.key] = entry.kind === 'object' ? await read(store, bucket, entry.key, entry.versionId) : entry.kind
  }
  return state
}

describe('store.rewind with undo', () => {
  const test = simulated('required')

  it(
    'reads, plans, reverts, reverts the revert and brings back as a model does',
    test(async ({ store }) => {
      await store.admin.undo.set({ periodMs: weekMs })
      let runs = 0
      const property = fc.asyncProperty(scenario, async ({ phases, versioning, ...options }) => {
        const bucket = `model-${runs++}`
        await store.buckets.create(bucket, { config: versioning === 'at once' ? { versioning: 'Enabled' } : {} })
        const model = new Model(store, bucket)
        const marks: { at: number; state: State }[] = []
        for (const phase of phases) {
          for (const one of phase) await model.play(one, versioning !== 'never')
          marks.push({ at: await mark(store, bucket), state: model.state })
        }
        for (const { at, state } of marks.slice(0, -1)) {
          expect(await past(store, bucket, at)).to.deep.equal(state)
          const start = await store.rewind.begin(bucket, { at })
          const plan = await finish(store, start, { ...options, dryRun: true })
          expect(await present(store, bucket)).to.deep.equal(model.state)
          expect(await finish(store, start, options)).to.deep.equal(plan)
          expect(await present(store, bucket)).to.deep.equal({ ...(!options.deleteNewer && model.state), ...state })
          expect(Object.values(await finish(store, start, options))).not.to.contain.oneOf(['restore', 'delete'])
          await rewind(store, bucket, start.startedMs, { deleteNewer: true })
          expect(await present(store, bucket)).to.deep.equal(model.state)
        }
        await store.remove(bucket, (await store.listVersions(bucket)).entries)
        expect(await versions(store, bucket)).to.deep.equal([])
        await store.buckets.delete(bucket)
        const { at, state } = marks[1]!
        if (Object.keys(state).length === 0) return
        await rewind(store, bucket, at, options)
        expect(await present(store, bucket)).to.deep.equal(state)
        expect(await rewind(store, bucket, at, options)).to.deep.equal({})
      })
      await fc.assert(property, { numRuns: 20 })
    }),
  )
})
