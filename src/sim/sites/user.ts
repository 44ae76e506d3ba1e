/** A user of one site's bucket. It writes, tags, locks, deletes and reads through the SDK, and tells the oracle what it asks for. */

import { isStoreError, type StoreError } from '../../model/errors.ts'
import type { Retention, Tags } from '../../model/objects/attributes.ts'
import { chunkBytes, StoreWorker, type StoreWorkerOptions } from '../clients/store-worker.ts'
import { type Attributes, type Ledger, type Life, nameOf, type UserRequest } from './oracle/ledger.ts'
import { bucket, isWritable, objectKeys, type SiteName } from './plan.ts'

export interface UserOptions extends StoreWorkerOptions {
  readonly site: SiteName
  readonly ledger: Ledger
}

export class User extends StoreWorker<UserOptions> {
  async run(): Promise<void> {
    while (!this.stopped) {
      await this.#step()
      await this.pause()
      await this.pause()
    }
    await this.close()
  }

  close(): Promise<void> {
    return this.store.close()
  }

  async #step(): Promise<unknown> {
    const { random, ledger, site } = this.options
    // One key gets most calls, so that the sites conflict.
    const key = random.pick(random.chance(0.4) ? objectKeys.slice(0, 1) : objectKeys)
    const present = ledger.present(site, key)
    const contents = present.filter(({ version }) => !version.isMarker)
    const life = random.chance(0.5) ? contents.at(-1) : random.shuffle(contents)[0]
    if (!isWritable(ledger.plan, site, key)) return life && random.chance(0.3) && this.read(life)
    if (life === undefined) return this.put(key)
    if (random.chance(ledger.plan.updateShare)) return this.#update(life)
    const dice = random.unit()
    if (dice < 0.45) return this.put(key)
    if (dice < 0.55) return this.#delete(key)
    return dice < 0.8 ? this.#delete(key, random.pick(present).version.versionId) : this.read(life)
  }

  /** Returns the call's error, if it has one. */
  async #send(
    asked: Omit<UserRequest, 'site' | 'sentMs'>,
    call: () => Promise<unknown>,
  ): Promise<StoreError | undefined> {
    const { ledger, site, env } = this.options
    const request = { ...asked, site, sentMs: ledger.nowMs() }
    ledger.requests.add(request)
    env.log.debug('asks', { request: JSON.stringify(asked) })
    const result = await this.attempt(asked.kind, call)
    const error = isStoreError(result) ? result : undefined
    if (error !== undefined) env.log.debug('failed', { reason: this.trouble })
    if (error?.details.reason === 'locked') ledger.count('refusals by a lock')
    if (error?.code === 'QUOTA_EXCEEDED') ledger.count('refusals by a quota')
    if (error === undefined || error.outcome === 'definite') ledger.requests.delete(request)
    return error
  }

  get #hasLock(): boolean {
    return this.options.ledger.plan[this.options.site].config.objectLock !== undefined
  }

  #tags(): Tags {
    const { random } = this.options
    return { class: random.pick(['temp', 'kept']), id: String(random.u32()) }
  }

  /** It ends within the run, or long after it. */
  #retention(): Retention {
    const { random, ledger } = this.options
    const forMs = Math.round(random.pick([3000, 500_000, 90 * 86_400_000]) * random.between(0.7, 1))
    return { mode: random.pick(['GOVERNANCE', 'COMPLIANCE'] as const), untilMs: ledger.nowMs() + forMs }
  }

  async put(key: string): Promise<void> {
    const { random, values, ledger, site } = this.options
    const { etag: name, bytes } = values.make(
      random.chance(0.02) ? 2 * chunkBytes : 200 + random.below(800),
      chunkBytes,
    )
    const attributes = {
      ...(random.chance(0.4) ? { tags: this.#tags() } : {}),
      ...(this.#hasLock && random.chance(0.1) ? { legalHold: true } : {}),
      ...(this.#hasLock && random.chance(0.25) ? { retention: this.#retention() } : {}),
    }
    const kind = bytes.length % 2 === 0 ? ('cluster' as const) : { kms: { keyId: 'default' } }
    const options = {
      ...attributes,
      contentType: name,
      encryption: random.chance(0.1) ? kind : undefined,
    }
    // Two small parts are the cheapest object that becomes a stripe.
    const hasParts = random.chance(ledger.plan.a.hasStripes || ledger.plan.b.hasStripes ? 0.3 : 0.03)
    const error = await this.#send({ kind: 'put', key, target: name, attributes }, async () => {
      if (!hasParts) return this.store.put(bucket, key, bytes, options)
      const { uploads } = this.store
      const upload = await uploads.create(bucket, key, options)
      const halves = [bytes.subarray(0, bytes.length >> 1), bytes.subarray(bytes.length >> 1)]
      return uploads.complete(upload, await Promise.all(halves.map((half, i) => uploads.putPart(upload, i + 1, half))))
    })
    if (error === undefined && ledger.life(site, key, name) === undefined) {
      throw new Error(`site ${site} acknowledged ${name} of ${key}, and never stored it`)
    }
  }

  async #delete(key: string, versionId?: string): Promise<void> {
    const bypassGovernance = this.#hasLock && this.options.random.chance(0.4)
    const asked =
      versionId === undefined
        ? { kind: 'delete' as const }
        : { kind: 'remove' as const, target: versionId, bypassGovernance }
    await this.#send({ ...asked, key }, async () => {
      const [result] = await this.store.remove(bucket, [{ key, versionId }], { bypassGovernance })
      if (isStoreError(result)) throw result
    })
  }

  async #update({ key, version: { versionId, legalHold } }: Life): Promise<void> {
    const { random } = this.options
    const locks = [{ legalHold: !legalHold }, { retention: random.chance(0.2) ? undefined : this.#retention() }]
    const attributes = random.pick<Partial<Attributes>>([{ tags: this.#tags() }, ...(this.#hasLock ? locks : [])])
    const retention = 'retention' in attributes ? (attributes.retention ?? null) : undefined
    const bypassGovernance = retention !== undefined && random.chance(0.5)
    await this.#send({ kind: 'update', key, target: versionId, attributes, bypassGovernance }, () =>
      this.store.update(bucket, key, { ...attributes, retention, versionId, bypassGovernance }),
    )
  }

  /** Throws on a wrong answer. Returns why a version that still exists could not be read. */
  async read(life: Life): Promise<string | undefined> {
    const { values, ledger } = this.options
    const { name, versionId, isEncrypted } = life.version
    const result = await this.attempt(`read ${nameOf(life)}`, async () => {
      const object = await this.store.get(bucket, life.key, { versionId })
      return { name: object.head.contentType, bytes: await object.bytes() }
    })
    const exists = life.removedBy === undefined && life.version.versionId === versionId
    if (isStoreError(result)) {
      if (exists && result.code === 'NOT_FOUND') throw new Error(this.trouble)
      return exists ? this.trouble : undefined
    }
    const wrong = values.wrong(exists ? name : result.name, result.bytes)
    if (wrong !== undefined) throw new Error(`a read of ${nameOf(life)} gave ${wrong}`)
    ledger.count(isEncrypted ? 'encrypted reads' : 'reads')
    return undefined
  }
}
