/**
 * A real OpenID Connect provider on loopback. Its pages are replaced, because the package's own load a font from the
 * internet. Its host is `localhost`, so a browser treats a console on 127.0.0.1 as another site.
 */

import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import Provider from 'oidc-provider'

export const clientId = 'holdfast-console'
export const clientSecret = 'a secret: 100%+more'

const groupsOf: Readonly<Record<string, string[]>> = { ann: ['staff'], root: ['staff', 'ops'], guest: ['visitors'] }
const loginPage = `<!doctype html><title>Provider</title><link rel="icon" href="data:,">
  <form><label>Person <input name="person"></label><button>Continue</button></form>`

export class TestProvider {
  readonly issuer: string
  readonly #port: number
  readonly #redirectUris: string[]
  readonly #server: Server
  #provider: Provider | undefined
  /** Answers in place of the provider. */
  fault: ((response: ServerResponse) => void) | undefined

  constructor(port: number, consoles: readonly string[], tls?: { readonly cert: string; readonly key: string }) {
    this.issuer = `${tls === undefined ? 'http' : 'https'}://localhost:${port}`
    this.#port = port
    this.#redirectUris = consoles.map((url) => new URL('/oidc/callback', url).href)
    this.#server = tls === undefined ? createServer() : createTlsServer(tls)
    this.#server.on('request', (request, response) => {
      this.#answer(request, response).catch((error: unknown) => response.writeHead(500).end(String(error)))
    })
    this.changeSigningKey()
  }

  async start(): Promise<void> {
    await once(this.#server.listen(this.#port, '127.0.0.1'), 'listening')
  }

  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.#server.closeAllConnections()
    await closed
  }

  changeSigningKey(): void {
    const key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ format: 'jwk' })
    const common = { redirect_uris: this.#redirectUris, id_token_signed_response_alg: 'ES256' } as const
    this.#provider = new Provider(this.issuer, {
      clients: [
        { ...common, client_id: clientId, client_secret: clientSecret },
        { ...common, client_id: 'public', token_endpoint_auth_method: 'none' },
      ],
      jwks: { keys: [{ ...key, kid: randomUUID() }] },
      cookies: { keys: ['test'] },
      pkce: { required: () => true },
      claims: { profile: ['preferred_username'], email: ['email'], groups: ['groups'] },
      conformIdTokenClaims: false,
      features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
      ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
      renderError: (context, out) => {
        context.body = out
      },
      findAccount: (_context, sub) => ({
        accountId: sub,
        claims: () => ({ sub, preferred_username: sub, email: `${sub}@team.example`, groups: groupsOf[sub] }),
      }),
    })
  }

  /** Does what a browser does at `url`. Returns the query of the callback. An empty `person` declines. */
  async visit(url: string, person: string): Promise<string> {
    const cookies: string[] = []
    let next = new URL(url)
    while (next.origin === this.issuer) {
      if (next.pathname.startsWith('/interaction/')) next.searchParams.set('person', person)
      const response = await fetch(next, {
        redirect: 'manual',
        headers: { cookie: cookies.join('; '), connection: 'close' },
      })
      const [text, location] = [await response.text(), response.headers.get('location')]
      if (location === null) throw new Error(text)
      cookies.push(...response.headers.getSetCookie().map((cookie) => cookie.split(';')[0] ?? ''))
      next = new URL(location, next)
    }
    return next.search
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    if (this.fault !== undefined) return this.fault(response)
    const provider = this.#provider!
    const { pathname, searchParams } = new URL(request.url ?? '', this.issuer)
    response.setHeader('content-security-policy', "default-src 'none'; img-src data:")
    // Without its session, the provider asks for the person at each login.
    request.headers.cookie = request.headers.cookie?.replaceAll(/_session[^;]*;?/g, '')
    if (!pathname.startsWith('/interaction/')) return provider.callback()(request, response)
    const accountId = searchParams.get('person')
    if (accountId === null) return response.setHeader('content-type', 'text/html').end(loginPage)
    if (accountId === '')
      return provider.interactionFinished(request, response, { error: 'access_denied', error_description: '<b>no</b>' })
    const { params } = await provider.interactionDetails(request, response)
    const grant = new provider.Grant({ accountId, clientId: String(params['client_id']) })
    grant.addOIDCScope(String(params['scope']))
    return provider.interactionFinished(request, response, {
      login: { accountId },
      consent: { grantId: await grant.save() },
    })
  }
}
