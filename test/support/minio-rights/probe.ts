/** Sends the same requests to any S3 store, and tells which pass its authorization. None changes what another depends on. */

import { createHash } from 'node:crypto'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { text as readText } from 'node:stream/consumers'
import { expect } from 'chai'
import { RequestSigner, type S3Call } from '../../../src/core/s3/client/request.ts'
import { rawText } from '../../../src/core/s3/request/uri.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import { until } from '../processes.ts'
import { s3Client, sendRaw } from '../s3/requests.ts'

/** In the path and the headers, `VERSION` and `UPLOAD` stand for the ids that each store gave. */
export type Request = readonly [method: S3Call['method'], path: string, headers?: Record<string, string>, body?: string]

const tagging = '<Tagging><TagSet><Tag><Key>class</Key><Value>open</Value></Tag></TagSet></Tagging>'
const tagged = { 'x-amz-tagging': 'class=open' }
const versioning = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
const lifecycle =
  '<LifecycleConfiguration><Rule><ID>a</ID><Status>Enabled</Status><Filter><Prefix>NAME/</Prefix></Filter><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>'
const until2099 = '2099-01-01T00:00:00Z'
const absentVersion = '0b6c5d0e-1111-4222-8333-444455556666'

const gets = (path: string, queries: string): Request[] => queries.split(' ').map((query) => ['GET', path + query])

/** `name` keeps the writes of each caller apart. `home/a` has a tag. */
export function requestsIn(bucket: string, name: string): Request[] {
  const onObject = (object: string): Request[] => [
    ...gets(object, ' ?versionId=VERSION ?tagging ?tagging&versionId=VERSION ?acl -absent'),
    ['HEAD', object, { referer: 'https://shop.example/cart' }],
    ['GET', `${object}?attributes`, { 'x-amz-object-attributes': 'ETag' }],
    ['GET', `${object}?attributes&versionId=VERSION`, { 'x-amz-object-attributes': 'ETag' }],
    ['PUT', `${object}-${name}`, {}, 'x'],
    ['PUT', `${object}-${name}`, { 'x-amz-tagging': 'class=open&team=a' }, 'x'],
    ['PUT', object, { 'if-match': '"other"' }, 'x'],
    ['PUT', `${bucket}/home/${name}`, { 'x-amz-copy-source': `/${object}` }],
    ['PUT', `${bucket}/home/${name}`, { 'x-amz-copy-source': `${object}?versionId=VERSION` }],
    ['DELETE', `${object}-${name}`],
    ['DELETE', `${object}?versionId=${absentVersion}`],
  ]
  const [plain, home] = [`${bucket}/a`, `${bucket}/home/a`]
  return [
    ...gets(bucket, ' ?list-type=2&prefix= ?prefix=&delimiter=/ ?prefix=home/a&max-keys=5 ?prefix=home/&delimiter=/'),
    ...gets(
      bucket,
      `?prefix=${name}/ ?versions&max-keys=1 ?versions&prefix=home/&max-keys=1 ?uploads ?uploads&prefix=home/`,
    ),
    ...gets(bucket, '?location ?versioning ?policy ?acl ?tagging ?lifecycle ?encryption ?notification ?object-lock /é'),
    ['HEAD', bucket],
    ['PUT', `${bucket}?versioning`, {}, versioning],
    ['PUT', `${bucket}?tagging`, {}, tagging],
    ['PUT', `${bucket}?lifecycle`, {}, lifecycle.replace('NAME', name)],
    ['DELETE', bucket],
    ...[plain, home].flatMap(onObject),
    ['GET', plain, tagged],
    ['GET', `${home}-absent?attributes`, { 'x-amz-object-attributes': 'ETag' }],
    ['PUT', `${bucket}/${name}/a`, { 'x-amz-acl': 'private' }, 'x'],
    ['GET', `${bucket}/minio-root/a`],
    ['GET', `${bucket}/home/`],
    ['PUT', `${home}?tagging`, {}, tagging],
    ['PUT', `${home}?tagging&versionId=VERSION`, {}, tagging],
    ['DELETE', `${plain}?tagging`],
    ['PUT', `${plain}?acl`, { 'x-amz-acl': 'private' }],
    ['POST', `${bucket}?delete`, {}, '<Delete><Object><Key>home/b</Key></Object></Delete>'],
    [
      'POST',
      `${bucket}?delete`,
      {},
      `<Delete><Object><Key>a</Key><VersionId>${absentVersion}</VersionId></Object></Delete>`,
    ],
    ['POST', `${home}-${name}?uploads`, tagged],
    ['PUT', `${home}?partNumber=1&uploadId=UPLOAD`, {}, 'x'],
    ['PUT', `${home}?partNumber=2&uploadId=UPLOAD`, { 'x-amz-copy-source': `/${home}` }],
    ['GET', `${home}?uploadId=UPLOAD`],
    ['DELETE', `${plain}?uploadId=absent`],
  ]
}

/** For the buckets `photos`, `app-logs` and `locked`. */
export function requestsOfUser(name: string): Request[] {
  const retention = `<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>${until2099}</RetainUntilDate></Retention>`
  return [
    ...requestsIn('photos', name),
    ...gets('app-logs', ' ?location /a /home/a?versionId=VERSION'),
    ['PUT', `app-logs/${name}`, { 'x-amz-copy-source': '/photos/home/a' }],
    ...gets('locked/a', '?retention ?legal-hold'),
    ['PUT', 'locked/a?retention', {}, retention],
    ['PUT', 'locked/a?legal-hold', {}, '<LegalHold><Status>ON</Status></LegalHold>'],
    ['PUT', `locked/${name}`, { 'x-amz-object-lock-legal-hold': 'ON' }, 'x'],
    [
      'PUT',
      `locked/${name}`,
      { 'x-amz-object-lock-mode': 'GOVERNANCE', 'x-amz-object-lock-retain-until-date': until2099 },
      'x',
    ],
    ['PUT', `new-${name}`, { 'x-amz-acl': 'private', 'x-amz-object-ownership': 'ObjectWriter' }],
    ...gets(`new-${name}`, ' ?policy'),
    ['PUT', `new-lock-${name}`, { 'x-amz-bucket-object-lock-enabled': 'true' }],
  ]
}

interface Reply {
  readonly status: number
  readonly text: string
  readonly versionId: string
}

export class Probe {
  /** By object. */
  readonly #versions = new Map<string, string>()
  readonly #uploads = new Map<string, string>()
  readonly #origin: string
  readonly #root: Credentials
  readonly #ca: string | undefined

  constructor(origin: string, root: Credentials, ca?: string) {
    this.#origin = origin
    this.#root = root
    this.#ca = ca
  }

  #withIds(text: string): string {
    const [object = ''] = text.split('?')
    return text.replace('VERSION', this.#versions.get(object) ?? '').replace('UPLOAD', this.#uploads.get(object) ?? '')
  }

  /** Without `key`, the request is anonymous. */
  async send(key: Credentials | undefined, [method, path, given = {}, body = '']: Request): Promise<Reply> {
    const [, bucket = '', name, search] = /^([^/?]*)(?:\/([^?]*))?(.*)$/.exec(this.#withIds(path)) ?? []
    const own = Object.fromEntries(Object.entries(given).map(([header, value]) => [header, this.#withIds(value)]))
    if (body !== '') own['content-md5'] = createHash('md5').update(body).digest('base64')
    const bytes = Buffer.from(body)
    const call = {
      method,
      bucket,
      key: name,
      query: Object.fromEntries(new URLSearchParams(search)),
      headers: own,
      body: [bytes],
    }
    const signed = new RequestSigner(nodeCrypto, { origin: this.#origin }, key ?? this.#root).sign(
      call,
      'us-east-1',
      Date.now(),
    )
    const headers = { ...(key ? signed.headers : own), 'user-agent': 'probe' }
    const request = this.#origin.startsWith('https') ? httpsRequest : httpRequest
    // Callers change the same objects at once, so a store may ask for a retry.
    return until(`${method} ${path} is answered`, async () => {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request(this.#origin, { method, path: signed.target, headers, ca: this.#ca }, resolve)
          .on('error', reject)
          .end(bytes)
      })
      const reply = {
        status: response.statusCode ?? 0,
        text: await readText(response),
        versionId: String(response.headers['x-amz-version-id']),
      }
      return reply.status === 503 ? undefined : reply
    })
  }

  async assumeRole(key: Credentials, policy?: object): Promise<Credentials> {
    const { host, hostname, protocol } = new URL(this.#origin)
    const form = { Action: 'AssumeRole', Version: '2011-06-15', ...(policy && { Policy: JSON.stringify(policy) }) }
    const headers = { host, 'content-type': 'application/x-www-form-urlencoded' }
    const request = { method: 'POST', protocol, hostname, path: '/', headers, body: String(new URLSearchParams(form)) }
    const signer = await s3Client(this.#origin, { ...key, accessKeyId: rawText(key.accessKeyId) }).config.signer()
    const signed = await signer.sign(request, { signingService: 'sts' })
    const { text } = await sendRaw(this.#origin, { ...request, headers: signed.headers }, this.#ca)
    const field = (name: string): string => new RegExp(`<${name}>(.*?)<`).exec(text)?.[1] ?? expect.fail(text)
    return {
      accessKeyId: field('AccessKeyId'),
      secretAccessKey: field('SecretAccessKey'),
      sessionToken: field('SessionToken'),
    }
  }

  async asRoot(...request: Request): Promise<Reply> {
    const reply = await this.send(this.#root, request)
    expect(reply.status, `${JSON.stringify(request)}: ${reply.text}`).to.be.below(300)
    return reply
  }

  async create(bucket: string): Promise<void> {
    await this.asRoot('PUT', bucket, bucket === 'locked' ? { 'x-amz-bucket-object-lock-enabled': 'true' } : {})
    await this.asRoot('PUT', `${bucket}?versioning`, {}, versioning)
  }

  async fill(bucket: string): Promise<void> {
    const home = `${bucket}/home/a`
    for (const object of [`${bucket}/a`, home]) {
      this.#versions.set(object, (await this.asRoot('PUT', object, object === home ? tagged : {}, 'x')).versionId)
    }
    this.#uploads.set(home, /<UploadId>(.*?)</.exec((await this.asRoot('POST', `${home}?uploads`)).text)?.[1] ?? '')
  }

  /** One line for each request that passes. */
  async allowed(key: Credentials | undefined, requests: readonly Request[]): Promise<string[]> {
    const found: string[] = []
    for (const request of requests) {
      const { status, text } = await this.send(key, request)
      const line = JSON.stringify(request)
      expect(status, `${line}: ${text}`).to.be.below(500)
      if (status !== 403 && !/>(AccessDenied|NoSuchBucket)</.test(text)) found.push(line)
    }
    return found
  }

  /** The status of ListBuckets, and the names. */
  async buckets(key: Credentials): Promise<string[]> {
    const { status, text } = await this.send(key, ['GET', ''])
    return [`list: ${status}`, ...[...text.matchAll(/<Name>(.*?)</g)].map(([, name]) => `list: ${name}`)]
  }
}
