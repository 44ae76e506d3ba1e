/**
 * The signing keys of one issuer, from OpenID Connect Discovery. Anyone can send a token with an unknown key, so fetches
 * are limited in size, time and rate (identity rule 9).
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { isProviderUrl, type KeySet, parseJsonObject, parseKeySet } from '../../model/roles/rules.ts'
import type { RoleSettings } from '../../model/roles/settings.ts'
import type { Clock } from '../../ports/clock.ts'
import type { WebIdentityDriver } from '../../ports/security/web-identity.ts'

/** A key that the provider withdraws is trusted for at most this long, also while the provider is down. */
const cachedMs = 10 * 60_000
const documentBytesMax = 256 * 1024
/** For both documents together. */
const fetchMs = 5_000
/** After a burst, fetches are this far apart. */
const spacingMs = 5_000
const burst = 3

export type Trust = Pick<RoleSettings, 'issuer' | 'ca' | 'keySet'>

export class IssuerKeys {
  readonly #clock: Clock
  readonly #driver: WebIdentityDriver
  readonly #trust: Trust
  #cached: { readonly keys: KeySet; readonly untilMs: number } | undefined
  /** The running fetch, or the outcome of the last one. */
  #latest: Promise<KeySet> | undefined
  #isFetching = false
  /** When a whole burst is allowed again. */
  #restedMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, driver: WebIdentityDriver, trust: Trust) {
    this.#clock = clock
    this.#driver = driver
    this.#trust = trust
    if (trust.keySet !== undefined)
      this.#cached = { keys: parseKeySet(trust.keySet), untilMs: Number.POSITIVE_INFINITY }
  }

  /** Rejects with UNAVAILABLE if the answer needs keys that the provider does not deliver. */
  async haveSigned(token: string): Promise<boolean> {
    const known = this.#clock.monotonicMs() < (this.#cached?.untilMs ?? 0) ? this.#cached?.keys : undefined
    if (known !== undefined && (await this.#driver.isSignedBy(token, known))) return true
    if (this.#trust.keySet !== undefined) return false
    // The provider may have changed its key.
    const keys = await this.#refresh()
    return keys !== known && this.#driver.isSignedBy(token, keys)
  }

  #refresh(): Promise<KeySet> {
    const isTooSoon = this.#restedMs - this.#clock.monotonicMs() > (burst - 1) * spacingMs
    if (this.#latest === undefined || !(this.#isFetching || isTooSoon)) this.#latest = this.#fetch()
    return this.#latest
  }

  async #fetch(): Promise<KeySet> {
    const timeout = new AbortController()
    const timer = this.#clock.after(fetchMs, () => timeout.abort())
    this.#isFetching = true
    try {
      const keys = await this.#discover(timeout.signal)
      this.#cached = { keys, untilMs: this.#clock.monotonicMs() + cachedMs }
      return keys
    } catch (error) {
      const cause = asStoreError(error, 'fetch the keys').message
      const message = `cannot get the signing keys of ${this.#trust.issuer} (${cause}): check the provider, and the role's issuer and CA`
      throw new StoreError('UNAVAILABLE', message, { outcome: 'definite', details: { reason: 'provider-down' } })
    } finally {
      timer.cancel()
      this.#isFetching = false
      // A silent provider uses up the burst, so that the next callers fail at once.
      const nowMs = this.#clock.monotonicMs()
      this.#restedMs = timeout.signal.aborted ? nowMs + burst * spacingMs : Math.max(this.#restedMs, nowMs) + spacingMs
    }
  }

  async #discover(signal: AbortSignal): Promise<KeySet> {
    const { issuer, ca } = this.#trust
    const get = (url: string): Promise<string> => this.#driver.fetch({ url, ca, bytesMax: documentBytesMax, signal })
    const document = parseJsonObject(await get(`${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`))
    const { issuer: named, jwks_uri: url } = document ?? {}
    if (typeof named !== 'string' || typeof url !== 'string') throw unusable('is not valid')
    if (named !== issuer) throw unusable(`names the issuer ${quote(named)}`)
    if (!isProviderUrl(url) || (issuer.startsWith('https:') && !url.startsWith('https:'))) {
      throw unusable('has no https:// URL for the keys')
    }
    return parseKeySet(await get(url))
  }
}

function unusable(problem: string): StoreError {
  return new StoreError('UNAVAILABLE', `its discovery document ${problem}`)
}
