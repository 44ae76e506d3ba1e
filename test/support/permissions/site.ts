/** A secure cluster with a gateway and a console, and users who have a client for each of them. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { request as httpRequest } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Client, credentials as channelCredentials, Metadata, status } from '@grpc/grpc-js'
import { connect, type Credentials, type Store } from '../../../src/main/index.ts'
import { type ClusterFile, clusterFilePath } from '../../../src/main/local/cluster-file.ts'
import { accessKeyHeader, secretKeyHeader, sessionTokenHeader } from '../../../src/model/access/security.ts'
import { objectsMethods } from '../../../src/wire/objects-methods.ts'
import { startUp, stopUp } from '../local-cluster.ts'
import type { Running } from '../processes.ts'
import { sendRaw, signedHeaders } from '../s3/requests.ts'

type Fields = Readonly<Record<string, string>>

/** `allowed`, `denied`, or the text of any other failure. */
export function verdictOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'allowed',
    (error: Error & { code?: unknown }) =>
      error.code === 'PERMISSION_DENIED' ||
      error.code === status.PERMISSION_DENIED ||
      /AccessDenied|PERMISSION_DENIED/.test(error.message)
        ? 'denied'
        : error.message,
  )
}

export class SecureSite {
  readonly dir = mkdtempSync(join(tmpdir(), 'holdfast-permissions-'))
  readonly cleanups: (() => unknown)[] = []
  #up: Running | undefined
  file!: ClusterFile
  admin!: Store
  ca = ''

  async start(): Promise<void> {
    this.#up = await startUp(this.dir, ['--secure', '--single', '--meta', '1', '--storage', '3', '--console', '0'])
    this.file = JSON.parse(readFileSync(clusterFilePath(this.dir), 'utf8')) as ClusterFile
    this.ca = readFileSync(this.file.security?.ca ?? '', 'utf8')
    this.admin = await connect({ dir: this.dir, securityFromEnvironment: false })
    this.cleanups.push(() => this.admin.close())
  }

  /** Each right is a built-in policy or a statement. */
  async user(name: string, ...rights: (string | object)[]): Promise<SiteUser> {
    const Statement = rights.filter((right) => typeof right === 'object')
    if (Statement.length > 0) await this.admin.access.policies.put(name, { Statement })
    const policies = [...new Set(rights.map((right) => (typeof right === 'string' ? right : name)))]
    const { accessKeyId, secretAccessKey } = await this.admin.access.users.add(name, { policies })
    return this.as({ accessKeyId, secretAccessKey })
  }

  async as(credentials: Credentials): Promise<SiteUser> {
    const store = await connect({ dir: this.dir, credentials, securityFromEnvironment: false })
    this.cleanups.push(() => store.close())
    return new SiteUser(this, credentials, store)
  }

  async stop(): Promise<void> {
    await Promise.all(this.cleanups.map(async (cleanup) => cleanup()))
    await stopUp(this.#up)
    rmSync(this.dir, { recursive: true, force: true })
  }
}

/** Each method rejects unless the request succeeds. */
export class SiteUser {
  readonly #site: SecureSite
  readonly key: Credentials
  readonly store: Store
  #cookie = ''
  /** The loopback address of the user's browser. */
  browser = '127.0.0.1'

  constructor(site: SecureSite, key: Credentials, store: Store) {
    this.#site = site
    this.key = key
    this.store = store
  }

  get endpoint(): string {
    return this.#site.file.s3?.endpoint ?? ''
  }

  async s3(method: string, path: string, headers: Fields = {}, body = ''): Promise<string> {
    return this.unsigned(method, path, await signedHeaders(this.endpoint, this.key, { method, path, headers }), body)
  }

  async unsigned(method: string, path: string, headers: Fields = {}, body = ''): Promise<string> {
    const reply = await sendRaw(this.endpoint, { method, path, headers, body }, this.#site.ca)
    if (reply.status >= 300 || reply.text.includes('<Error>')) throw new Error(`${reply.status} ${reply.text}`)
    return reply.text
  }

  async console(method: 'GET' | 'POST' | 'PUT', path: string, input: object = {}): Promise<string> {
    if (this.#cookie === '' && path !== 'login') await this.console('POST', 'login', this.key)
    const url = new URL(`api/${path}`, this.#site.file.console)
    if (method !== 'POST') url.search = new URLSearchParams(input as Fields).toString()
    const headers = { cookie: this.#cookie, 'content-type': 'application/json' }
    return new Promise((resolve, reject) => {
      const sent = httpRequest(url, { method, headers, localAddress: this.browser, agent: false }, (response) => {
        this.#cookie = response.headers['set-cookie']?.[0]?.split(';')[0] ?? this.#cookie
        text(response).then((body) => (response.statusCode === 200 ? resolve(body) : reject(new Error(body))), reject)
      })
      sent.on('error', reject).end(method === 'GET' ? undefined : JSON.stringify(input))
    })
  }

  /** A call of the gateway's Objects service. */
  objects(call: 'stat' | 'delete', name: { bucket: string; key: string; versionId?: string }): Promise<void> {
    const security = this.endpoint.startsWith('https')
      ? channelCredentials.createSsl(Buffer.from(this.#site.ca))
      : channelCredentials.createInsecure()
    const client = new Client(this.#site.file.s3?.grpc ?? '', security, {
      'grpc.enable_http_proxy': 0,
      'grpc.ssl_target_name_override': 'localhost',
    })
    const metadata = Metadata.fromHttp2Headers({
      [accessKeyHeader]: this.key.accessKeyId,
      [secretKeyHeader]: this.key.secretAccessKey,
      ...(this.key.sessionToken && { [sessionTokenHeader]: this.key.sessionToken }),
    })
    const method = objectsMethods[call]
    const same = (bytes: Buffer): Buffer => bytes
    return new Promise<void>((resolve, reject) => {
      client.makeUnaryRequest(method.path, same, same, Buffer.from(method.encodeRequest(name)), metadata, (error) =>
        error ? reject(error) : resolve(),
      )
    }).finally(() => client.close())
  }
}
