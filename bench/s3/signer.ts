/** Signs S3 requests with Signature Version 4 and an unsigned payload. It shares no code with the gateway. */

import { createHmac, hash } from 'node:crypto'
import { region, type S3Access } from '../peers/s3-store.ts'

const unsigned = 'UNSIGNED-PAYLOAD'
const signedNames = 'host;x-amz-content-sha256;x-amz-date'

const hmac = (key: string | Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest()

/** The query in its canonical form, which is also sent. */
export function queryOf(parameters: Readonly<Record<string, string>>): string {
  const encode = (text: string): string =>
    encodeURIComponent(text).replaceAll(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)
  return Object.entries(parameters)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `${name}=${encode(value)}`)
    .join('&')
}

export interface SigningKey extends Pick<S3Access, 'accessKeyId' | 'secretAccessKey'> {
  readonly sessionToken?: string
}

let now = { second: 0, date: '' }

function currentDate(): string {
  const second = Math.floor(Date.now() / 1000)
  if (now.second !== second) now = { second, date: new Date(second * 1000).toISOString().replaceAll(/[-:]|\.000/g, '') }
  return now.date
}

export class Signer {
  readonly #key: SigningKey
  readonly #service: 's3' | 'sts'
  readonly #further: readonly [string, string][]
  #derived: { readonly day: string; readonly scope: string; readonly key: Buffer } | undefined

  /** `further` headers go with each request. Their names must be in order, and sort after `x-amz-security-token`. */
  constructor(key: SigningKey, service: 's3' | 'sts' = 's3', further: Readonly<Record<string, string>> = {}) {
    this.#further = Object.entries(further)
    this.#key = key
    this.#service = service
  }

  /** `target` is a path that needs no escaping, and optionally `?` and the result of `queryOf`. STS gets no body. */
  headers(method: string, host: string, target: string): Record<string, string> {
    const { accessKeyId, secretAccessKey, sessionToken } = this.#key
    const date = currentDate()
    const day = date.slice(0, 8)
    if (this.#derived?.day !== day) {
      const steps = [day, region, this.#service, 'aws4_request']
      const key = steps.reduce<Buffer>(hmac, Buffer.from(`AWS4${secretAccessKey}`))
      this.#derived = { day, scope: steps.join('/'), key }
    }
    const { scope, key } = this.#derived
    const payload = this.#service === 's3' ? unsigned : hash('sha256', '')
    const headers: Record<string, string> = { host, 'x-amz-content-sha256': payload, 'x-amz-date': date }
    let signed = `host:${host}\nx-amz-content-sha256:${payload}\nx-amz-date:${date}\n`
    let names = signedNames
    if (sessionToken !== undefined) {
      headers['x-amz-security-token'] = sessionToken
      signed += `x-amz-security-token:${sessionToken}\n`
      names += ';x-amz-security-token'
    }
    for (const [name, value] of this.#further) {
      headers[name] = value
      signed += `${name}:${value}\n`
      names += `;${name}`
    }
    const [path, query = ''] = target.split('?')
    const request = hash('sha256', `${method}\n${path}\n${query}\n${signed}\n${names}\n${payload}`)
    const signature = hmac(key, `AWS4-HMAC-SHA256\n${date}\n${scope}\n${request}`).toString('hex')
    headers['authorization'] =
      `AWS4-HMAC-SHA256 Credential=${accessKeyId}/${scope}, SignedHeaders=${names}, Signature=${signature}`
    return headers
  }
}
