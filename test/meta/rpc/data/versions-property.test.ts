/**
 * Compares versioning and object lock with a model that keeps a plain list of versions for each key. Every call is sent
 * twice, and the stored records are checked after each step.
 */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { compareBytes, utf8 } from '../../../../src/base/bytes.ts'
import { isStoreError } from '../../../../src/model/errors.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { checkInvariants } from '../../../core/meta/invariants.ts'
import { bucket, VersionKit } from './version-kit.ts'

interface Version {
  readonly id: string
  /** 0: a delete marker. */
  readonly size: number
  hold?: boolean
  retention?: { readonly mode: string; readonly untilMs: number }
}

const names = ['a', 'a/', 'a/b', 'a\u0001', 'b/c', '\uffff', '😀']
const key = fc.oneof(fc.constant('a'), fc.constantFrom(...names))
const target = fc.record({ key, pick: fc.option(fc.nat(5), { freq: 3 }) })
const step = fc.oneof(
  { weight: 5, arbitrary: fc.record({ kind: fc.constant('put'), key }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('delete'), key }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('copy'), from: target, key }) },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant('remove'),
      targets: fc.array(target, { minLength: 1, maxLength: 4 }),
      bypass: fc.boolean(),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('configure'), to: fc.constantFrom('Enabled', 'Suspended', 'lock') }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('update'),
      at: target,
      to: fc.constantFrom('tags', 'ON', 'OFF', 'GOVERNANCE', 'COMPLIANCE'),
      forMs: fc.constantFrom(1000, 3000),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('wait') }) },
)
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never
type Target = typeof target extends fc.Arbitrary<infer T> ? T : never
const query = fc.record({
  prefix: fc.constantFrom('', '', 'a', 'a/'),
  delimiter: fc.constantFrom('', '/'),
  limit: fc.integer({ min: 1, max: 6 }),
})

/** The result of a call, or its reason or code. */
async function attempt<T>(call: () => Promise<T>): Promise<T | string> {
  try {
    return await call()
  } catch (error) {
    if (!isStoreError(error)) throw error
    return error.details.reason ?? error.code
  }
}

class Model {
  readonly #kit: VersionKit
  /** Newest first. */
  readonly #keys = new Map<string, Version[]>(names.map((name) => [name, []]))
  #versioning: 'Enabled' | 'Suspended' | undefined
  #hasLock = false
  #size = 0

  constructor(kit: VersionKit) {
    this.#kit = kit
  }

  #of(name: string): Version[] {
    return this.#keys.get(name) ?? []
  }

  /** The id of the version that the next command writes. */
  get #nextId(): string {
    return this.#versioning === 'Enabled' ? (this.#kit.meta.log.index + 1).toString(16).padStart(16, '0') : 'null'
  }

  #add(name: string, version: Version): void {
    const others = this.#of(name).filter(({ id }) => id !== version.id)
    this.#keys.set(name, version.size === 0 && this.#versioning === undefined ? [] : [version, ...others])
  }

  #idOf({ key: name, pick }: Target): string {
    return pick === null ? '' : (this.#of(name)[pick]?.id ?? 'null')
  }

  /** The version with content, or why there is none. */
  #find(name: string, versionId: string): Version | string {
    const found = this.#of(name).find(({ id }) => versionId === '' || id === versionId)
    if (found === undefined) return versionId === '' ? 'no-key' : 'no-version'
    return found.size === 0 ? 'delete-marker' : found
  }

  #binds({ retention }: Version, bypass: boolean): boolean {
    return (
      retention !== undefined && retention.untilMs > this.#kit.nowMs && !(bypass && retention.mode === 'GOVERNANCE')
    )
  }

  /** Sends a call, and repeats it if it was accepted. */
  async #twice<T>(call: (commitId: string) => Promise<T>): Promise<T | string> {
    const commitId = this.#kit.newId()
    const first = await attempt(() => call(commitId))
    if (typeof first !== 'string') expect(await call(commitId)).to.deep.equal(first)
    return first
  }

  async run(next: Step): Promise<void> {
    if (next.kind === 'wait') this.#kit.meta.clock.advance(1000)
    else if (next.kind === 'configure') await this.#configure(next.to)
    else if (next.kind === 'remove') await this.#remove(next.targets, next.bypass)
    else if (next.kind === 'update') await this.#update(next)
    else await this.#commit(next)
  }

  async #configure(to: 'Enabled' | 'Suspended' | 'lock'): Promise<void> {
    if (this.#hasLock) return
    this.#hasLock = to === 'lock'
    this.#versioning = to === 'lock' ? 'Enabled' : to
    const objectLock = this.#hasLock ? { defaultRetention: undefined } : undefined
    await this.#kit.configure({ versioning: this.#versioning, objectLock })
  }

  async #commit(next: Extract<Step, { kind: 'put' | 'delete' | 'copy' }>): Promise<void> {
    const { key: name } = next
    const id = this.#nextId
    let operation: object = { delete: { bucket, key: name } }
    let size: number | string = typeof this.#find(name, '') === 'string' ? 'no-key' : 0
    if (next.kind === 'put') operation = this.#kit.putOf(name, (size = ++this.#size))
    if (next.kind === 'copy') {
      const fromVersionId = this.#idOf(next.from)
      const source = this.#find(next.from.key, fromVersionId)
      operation = { copy: { fromBucket: bucket, fromKey: next.from.key, fromVersionId, bucket, key: name } }
      size = typeof source === 'string' ? source : source.size
    }
    const result = await this.#twice((commitId) => this.#kit.commit([operation], commitId))
    const shownId = this.#versioning === undefined ? '' : id
    expect(typeof result === 'string' ? result : result[0]?.versionId).to.equal(
      typeof size === 'string' ? size : shownId,
    )
    if (typeof size === 'number') this.#add(name, { id, size })
  }

  async #remove(picked: readonly Target[], bypassGovernance: boolean): Promise<void> {
    const markerId = this.#nextId
    const targets = picked.map((one) => ({ key: one.key, versionId: this.#idOf(one) }))
    const expected = targets.map(({ key: name, versionId }) => {
      if (versionId === '') {
        this.#add(name, { id: markerId, size: 0 })
        return this.#versioning === undefined ? 'removed' : `marker ${markerId}`
      }
      const versions = this.#of(name)
      const found = versions.find(({ id }) => id === versionId)
      if (found !== undefined && (found.hold === true || this.#binds(found, bypassGovernance))) {
        return 'CONDITION_FAILED locked'
      }
      if (found !== undefined) versions.splice(versions.indexOf(found), 1)
      return `${found?.size === 0 ? 'marker' : 'removed'} ${versionId}`
    })
    const outcomes = await this.#twice((commitId) => this.#kit.remove(targets, { commitId, bypassGovernance }))
    expect(outcomes).to.deep.equal(expected)
  }

  async #update({ at, to, forMs }: Extract<Step, { kind: 'update' }>): Promise<void> {
    const versionId = this.#idOf(at)
    const retention = { mode: to, untilMs: this.#kit.nowMs + forMs }
    const isHold = to === 'ON' || to === 'OFF'
    const change = to === 'tags' ? { tags: { entries: { a: 'b' } } } : isHold ? { legalHold: to } : { retention }
    const found = to !== 'tags' && !this.#hasLock ? 'no-lock-config' : this.#find(at.key, versionId)
    const result = await this.#twice((commitId) => this.#kit.update(at.key, { commitId, versionId, ...change }))
    if (typeof found === 'string') return void expect(result).to.equal(found)
    const weakens = found.retention?.mode !== to || found.retention.untilMs > retention.untilMs
    if ('retention' in change && this.#binds(found, false) && weakens) return void expect(result).to.equal('locked')
    expect(result).to.include({ size: found.size })
    if (isHold) found.hold = to === 'ON'
    if ('retention' in change) found.retention = retention
  }

  async check(asked: { prefix: string; delimiter: string; limit: number }): Promise<void> {
    const { prefix, delimiter } = asked
    const sorted = names.filter((name) => name.startsWith(prefix)).sort((a, b) => compareBytes(utf8(a), utf8(b)))
    const rows = (keep: (version: Version, at: number) => boolean): string[] => {
      const all = sorted.flatMap((name) => {
        const end = delimiter === '' ? -1 : name.indexOf(delimiter, prefix.length)
        return this.#of(name).flatMap((version, at) =>
          keep(version, at)
            ? [end < 0 ? `${name} ${version.id} ${version.size} ${at === 0}` : name.slice(0, end + 1)]
            : [],
        )
      })
      return [...new Set(all)]
    }
    const listed = (await this.#kit.versions(asked)).map((one) =>
      one.isPrefix ? one.key : `${one.key} ${one.versionId} ${one.size} ${one.replacedMs === 0}`,
    )
    expect(listed).to.deep.equal(rows(() => true))
    const current = await this.#kit.meta.call(meta.listObjects, { bucket, prefix, delimiter, anyKeys: true })
    const visible = rows(({ size }, at) => at === 0 && size > 0).map((row) => row.split(' ')[0])
    expect(current.entries.map((one) => one.key)).to.deep.equal(visible)
    for (const versionId of ['', 'null', ...this.#of('a').map(({ id }) => id)]) {
      const found = this.#find('a', versionId)
      const size = await attempt(async () => (await this.#kit.head('a', versionId)).size)
      expect(size).to.equal(typeof found === 'string' ? found : found.size)
    }
  }
}

describe('versions against a model', () => {
  it('agree with it after every step, and repeated calls change nothing', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(step, query), { maxLength: 40, size: 'max' }), async (steps) => {
        const kit = await VersionKit.open()
        const model = new Model(kit)
        for (const [next, asked] of steps) {
          await model.run(next)
          await model.check(asked)
          checkInvariants(kit.world)
        }
      }),
      { numRuns: 40 },
    )
  })
})
