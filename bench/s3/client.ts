/** The benchmark's client of one bucket. It is the same for every store. */

import { hash } from 'node:crypto'
import { type IncomingMessage, request } from 'node:http'
import { request as requestTls } from 'node:https'
import { setTimeout as pause } from 'node:timers/promises'
import { text } from 'node:stream/consumers'
import type { S3Access } from '../peers/s3-store.ts'
import { Connection } from './connection.ts'
import { newPayload, partOf, type Payload } from './payload.ts'
import { queryOf, Signer } from './signer.ts'

export const bucketPath = '/bench'

export interface StoredObject {
  readonly path: string
  readonly payload: Payload
}

/** The keys below one prefix sort by `number`. */
export const keyOf = (prefix: string, number: number): string => `${prefix}/${String(number).padStart(9, '0')}`

export function newObject(prefix: string, number: number, bytes: number, bucket: string = bucketPath): StoredObject {
  return { path: `${bucket}/${keyOf(prefix, number)}`, payload: newPayload(bytes) }
}

/** The texts of all elements `name`. */
export function elements(xml: string, name: string): string[] {
  return Array.from(xml.matchAll(new RegExp(`<${name}>([^<]*)<`, 'g')), (match) => match[1] ?? '')
}

export class Client {
  readonly #endpoints: readonly string[]
  readonly #signer: Signer
  readonly #ca: string | undefined

  constructor(access: S3Access, signer: Signer = new Signer(access)) {
    this.#endpoints = access.endpoints
    this.#ca = access.ca
    this.#signer = signer
  }

  /** Sends a request whose answer is XML or empty. Rejects unless the status is 200. */
  async call(method: string, target: string, body = '', host = this.#endpoints[0] ?? ''): Promise<string> {
    const headers = this.#signer.headers(method, host, target)
    if (body !== '') headers['content-md5'] = hash('md5', body, 'base64')
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const [send, scheme] = this.#ca === undefined ? [request, 'http'] : [requestTls, 'https']
      send(
        `${scheme}://${host}${target}`,
        { method, headers, ca: this.#ca, signal: AbortSignal.timeout(120_000) },
        resolve,
      )
        .on('error', reject)
        .end(body)
    })
    const answer = await text(response)
    if (response.statusCode !== 200) throw new Error(`${method} ${target} answered ${response.statusCode}: ${answer}`)
    return answer
  }

  /** Creates the bucket, and waits until every endpoint knows it. Garage's nodes learn of it a moment later. */
  async makeBucket(): Promise<void> {
    await this.call('PUT', bucketPath)
    for (const host of this.#endpoints) {
      const isKnown = (): Promise<boolean> =>
        this.call('HEAD', bucketPath, '', host).then(
          () => true,
          () => false,
        )
      for (let tries = 0; tries < 100 && !(await isKnown()); tries++) await pause(100)
    }
  }

  /** Opens `count` connections for the duration of `work`. */
  async connected<T>(count: number, work: (connections: Connection[]) => Promise<T>): Promise<T> {
    const connections = Array.from(
      { length: count },
      (_, index) => new Connection(this.#signer, this.#endpoints[index % this.#endpoints.length] ?? '', this.#ca),
    )
    try {
      return await work([...connections])
    } finally {
      for (const connection of connections) connection.close()
    }
  }

  /** Stores `count` new objects below `prefix`. */
  fill(prefix: string, count: number, bytes: number, inFlight: number): Promise<StoredObject[]> {
    return this.putAll(
      Array.from({ length: count }, (_, number) => newObject(prefix, number, bytes)),
      inFlight,
    )
  }

  async putAll(objects: StoredObject[], inFlight: number): Promise<StoredObject[]> {
    const queue = objects.values()
    const putAll = async (connection: Connection): Promise<void> => {
      for (const { path, payload } of queue) await connection.put(path, payload)
    }
    await this.connected(inFlight, (connections) => Promise.all(connections.map(putAll)))
    return objects
  }

  /** A multipart upload with parts of `bytes`. */
  async putInParts({ path, payload }: StoredObject, bytes: number): Promise<void> {
    const [uploadId = ''] = elements(await this.call('POST', `${path}?uploads=`), 'UploadId')
    const parts: string[] = []
    await this.connected(1, async ([connection]) => {
      for (let offset = 0; offset < payload.bytes; offset += bytes) {
        const partNumber = String(parts.length + 1)
        const head = await connection!.put(
          `${path}?${queryOf({ partNumber, uploadId })}`,
          partOf(payload, offset, bytes),
        )
        parts.push(
          `<Part><PartNumber>${partNumber}</PartNumber><ETag>${/\netag: *(.*)/i.exec(head)?.[1]}</ETag></Part>`,
        )
      }
    })
    const list = `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`
    await this.call('POST', `${path}?${queryOf({ uploadId })}`, list)
  }

  /** Reads the objects, which checks their content. */
  async verify(objects: readonly StoredObject[], inFlight = 1): Promise<void> {
    const queue = objects.values()
    const getAll = async (connection: Connection): Promise<void> => {
      for (const { path, payload } of queue) await connection.get(path, payload)
    }
    await this.connected(inFlight, (connections) => Promise.all(connections.map(getAll)))
  }

  /** One DeleteObjects request, so at most 1,000 keys. They must need no escaping. */
  async deleteAll(keys: readonly string[]): Promise<void> {
    const list = keys.map((key) => `<Object><Key>${key}</Key></Object>`).join('')
    const answer = await this.call('POST', `${bucketPath}?delete=`, `<Delete><Quiet>true</Quiet>${list}</Delete>`)
    if (answer.includes('<Error>')) throw new Error(`a delete has failed: ${answer.slice(0, 500)}`)
  }

  /** All keys below `prefix`, by ListObjectsV2 in pages of 1,000. */
  async list(prefix: string): Promise<string[]> {
    const keys: string[] = []
    let token: string | undefined
    do {
      const from = token === undefined ? {} : { 'continuation-token': token }
      const query = queryOf({ 'list-type': '2', 'max-keys': '1000', prefix: `${prefix}/`, ...from })
      const page = await this.call('GET', `${bucketPath}?${query}`)
      keys.push(...elements(page, 'Key'))
      token = elements(page, 'IsTruncated')[0] === 'true' ? elements(page, 'NextContinuationToken')[0] : undefined
    } while (token !== undefined)
    return keys
  }
}
