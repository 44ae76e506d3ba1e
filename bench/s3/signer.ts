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

export class Signer {
  readonly #access: S3Access
  /** What depends only on the time. It is derived once a second. */
  #now: { readonly second: number; readonly date: string; readonly scope: string; readonly key: Buffer } | undefined

  constructor(access: S3Access) {
    this.#access = access
  }

  /** `target` is a path that needs no escaping, and optionally `?` and the result of `queryOf`. */
  headers(method: string, host: string, target: string): Record<string, string> {
    const second = Math.floor(Date.now() / 1000)
    if (this.#now?.second !== second) {
      const date = new Date(second * 1000).toISOString().replaceAll(/[-:]|\.000/g, '')
      const steps = [date.slice(0, 8), region, 's3', 'aws4_request']
      const key = steps.reduce<Buffer>(hmac, Buffer.from(`AWS4${this.#access.secretAccessKey}`))
      this.#now = { second, date, scope: steps.join('/'), key }
    }
    const { date, scope, key } = this.#now
    const [path, query = ''] = target.split('?')
    const signed = `host:${host}\nx-amz-content-sha256:${unsigned}\nx-amz-date:${date}\n`
    const request = hash('sha256', `${method}\n${path}\n${query}\n${signed}\n${signedNames}\n${unsigned}`)
    const signature = hmac(key, `AWS4-HMAC-SHA256\n${date}\n${scope}\n${request}`).toString('hex')
    const credential = `${this.#access.accessKeyId}/${scope}`
    return {
      host,
      'x-amz-content-sha256': unsigned,
      'x-amz-date': date,
      authorization: `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${signedNames}, Signature=${signature}`,
    }
  }
}
