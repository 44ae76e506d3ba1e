/** The LoginProvider port on `openid-client`. It calls the provider only during a login, so an outage stops nothing else. */

import { setTimeout as sleep } from 'node:timers/promises'
import * as client from 'openid-client'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { isProviderUrl } from '../../model/roles/rules.ts'
import type { LoginAttempt, LoginProvider } from '../../ports/security/login-provider.ts'
import { boundedFetch } from './bounded-fetch.ts'

const timeoutSeconds = 5
/** Anyone can start a login, so logins within this time share one request for the provider's metadata. */
const gatherMs = 100

export interface ProviderSettings {
  readonly issuer: string
  readonly clientId: string
  /** Undefined for a public client. */
  readonly readSecret: () => string | undefined
  readonly readCa: () => string | undefined
  readonly scopes: readonly string[] | undefined
}

function authenticateWith(secret: string | undefined): client.ClientAuth {
  if (secret === undefined) return client.None()
  return (server, metadata, body, headers) => {
    if (server.token_endpoint_auth_methods_supported?.includes('client_secret_basic') === false) {
      client.ClientSecretPost(secret)(server, metadata, body, headers)
      return
    }
    // The library also escapes `-`, `_` and `.`, which fails with a provider that does not decode the two values.
    headers.set('authorization', `Basic ${btoa([metadata.client_id, secret].map(encodeURIComponent).join(':'))}`)
  }
}

/** The library wraps the informative error in general ones. */
function causeOf(error: unknown): string {
  if (!(error instanceof Error)) return 'no answer'
  if (error.name === 'TimeoutError') return `no answer within ${timeoutSeconds} s`
  if (error.cause instanceof Response) return `${error.message} (HTTP status ${error.cause.status})`
  // A syntax error quotes the answer, which may hold a token.
  if (error.cause instanceof Error && !(error.cause instanceof SyntaxError)) return causeOf(error.cause)
  return ((error.message || (error as NodeJS.ErrnoException).code) ?? 'no answer').replace(/\s+/g, ' ').slice(0, 200)
}

function failure(error: unknown): StoreError {
  if (error instanceof client.AuthorizationResponseError || error instanceof client.ResponseBodyError) {
    const detail = typeof error.error_description === 'string' ? `: ${quote(error.error_description)}` : ''
    return new StoreError(
      'UNAUTHENTICATED',
      `the identity provider refused the login with ${quote(error.error)}${detail}`,
    )
  }
  return new StoreError(
    'UNAVAILABLE',
    `the identity provider cannot be used (${causeOf(error)}): try again, or log in with an access key`,
  )
}

export class OpenIdProvider implements LoginProvider {
  readonly #settings: ProviderSettings
  #discovering: Promise<client.Configuration> | undefined

  constructor(settings: ProviderSettings) {
    this.#settings = settings
  }

  authorizationUrl({ redirectUri, state, nonce, verifier }: LoginAttempt): Promise<string> {
    return this.#use(async (configuration) => {
      const hasGroups = configuration.serverMetadata().scopes_supported?.includes('groups') === true
      const scopes = this.#settings.scopes ?? ['profile', 'email', ...(hasGroups ? ['groups'] : [])]
      const { href } = client.buildAuthorizationUrl(configuration, {
        redirect_uri: redirectUri,
        scope: [...new Set(['openid', ...scopes])].join(' '),
        state,
        nonce,
        code_challenge: await client.calculatePKCECodeChallenge(verifier),
        code_challenge_method: 'S256',
      })
      if (!isProviderUrl(href)) throw new Error('it names a login page without HTTPS')
      return href
    })
  }

  idToken({ redirectUri, state, nonce, verifier }: LoginAttempt, callback: URLSearchParams): Promise<string> {
    return this.#use(async (configuration) => {
      const checks = { expectedState: state, expectedNonce: nonce, pkceCodeVerifier: verifier, idTokenExpected: true }
      const url = new URL(`${redirectUri}?${callback}`)
      return (await client.authorizationCodeGrant(configuration, url, checks)).id_token ?? ''
    })
  }

  /** The metadata is not cached, so that no browser is sent to a provider that is down. */
  async #use(step: (configuration: client.Configuration) => Promise<string>): Promise<string> {
    this.#discovering ??= this.#discover().finally(() => {
      this.#discovering = undefined
    })
    try {
      return await step(await this.#discovering)
    } catch (error) {
      throw failure(error)
    }
  }

  async #discover(): Promise<client.Configuration> {
    const { issuer, clientId, readSecret, readCa } = this.#settings
    await sleep(gatherMs)
    return client.discovery(new URL(issuer), clientId, undefined, authenticateWith(readSecret()), {
      [client.customFetch]: boundedFetch(readCa()),
      timeout: timeoutSeconds,
      execute: issuer.startsWith('http:') ? [client.allowInsecureRequests] : [],
    })
  }
}
