/** An issuer of web identity tokens on loopback, which can change its key and misbehave. */

import { generateKeyPairSync, randomUUID, sign } from 'node:crypto'
import { createServer, type RequestListener, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { RoleSettings } from '../../../src/model/roles/settings.ts'

export function jwtPart(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString('base64url')
}

/** It signs with Node's own functions, so that `jose` does not check its own work. */
export class SigningKey {
  readonly #pair
  readonly #header
  readonly jwk: object

  constructor(alg: 'ES256' | 'RS256' = 'ES256') {
    this.#pair =
      alg === 'ES256'
        ? generateKeyPairSync('ec', { namedCurve: 'P-256' })
        : generateKeyPairSync('rsa', { modulusLength: 2048 })
    this.#header = { alg, kid: randomUUID() }
    this.jwk = { ...this.#pair.publicKey.export({ format: 'jwk' }), ...this.#header }
  }

  sign(claims: object, header: object = {}): string {
    const signed = `${jwtPart({ ...this.#header, ...header })}.${jwtPart(claims)}`
    const signature = sign('sha256', Buffer.from(signed), { key: this.#pair.privateKey, dsaEncoding: 'ieee-p1363' })
    return `${signed}.${signature.toString('base64url')}`
  }
}

export class TestIssuer {
  #server: Server | undefined
  url = ''
  key = new SigningKey()
  /** The paths that were asked for. */
  readonly requests: string[] = []
  /** Replaces every answer. */
  fault: RequestListener | undefined

  async start(tls?: { readonly cert: string; readonly key: string }): Promise<this> {
    const answer: RequestListener = (request, response) => {
      this.requests.push(request.url ?? '')
      if (this.fault !== undefined) this.fault(request, response)
      else if (request.url === '/keys') response.end(this.keySet)
      else if (request.url !== '/.well-known/openid-configuration') response.writeHead(404).end()
      else response.end(JSON.stringify({ issuer: this.url, jwks_uri: `${this.url}/keys` }))
    }
    const server = tls ? createTlsServer(tls, answer) : createServer(answer)
    this.#server = server
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    this.url = `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`
    return this
  }

  get keySet(): string {
    return JSON.stringify({ keys: [this.key.jwk] })
  }

  /** A role that admits `token()`. */
  role(settings: Partial<RoleSettings>): RoleSettings {
    return { issuer: this.url, audience: 'holdfast', conditions: { sub: 'job:*' }, ...settings }
  }

  claims(changes: object = {}): object {
    return { iss: this.url, aud: 'holdfast', sub: 'job:deploy', exp: Math.floor(Date.now() / 1000) + 300, ...changes }
  }

  token(changes: object = {}): string {
    return this.key.sign(this.claims(changes))
  }

  stop(): void {
    this.#server?.close()
    this.#server?.closeAllConnections()
  }
}
