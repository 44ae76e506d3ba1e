/** A small client of MinIO's admin API. It encrypts with PBKDF2, which is quick. */

import { pbkdf2Sync, randomBytes } from 'node:crypto'
import { createKeyDerivation } from '../../../src/drivers/digests/key-derivation.ts'
import { open, readHeader, seal, suites } from '../../../src/gateway/minio-admin/envelope.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import { sendRaw, signedHeaders } from './requests.ts'

export function sealed({ secretAccessKey }: Credentials, value: object): Buffer {
  const salt = randomBytes(32)
  const key = { suite: suites[2]!, salt, key: pbkdf2Sync(secretAccessKey, salt, 8192, 32, 'sha256') }
  return Buffer.from(seal(key, randomBytes(8), Buffer.from(JSON.stringify(value))))
}

export interface AdminReply {
  /** `ok`, or the code of the error. */
  readonly result: string
  readonly status: number
  readonly json: Record<string, unknown>
}

/** `line` is a method and a route. An object is sent encrypted. */
export type AdminClient = (line: string, body?: object | string) => Promise<AdminReply>

export function adminClient(endpoint: string, key: Credentials, ca?: string): AdminClient {
  return async (line, given = '') => {
    const [method = '', route] = line.split(' ')
    const body = typeof given === 'string' || given instanceof Uint8Array ? given : sealed(key, given)
    const request = { method, path: `/minio/admin/v3/${route}`, body }
    const headers = { ...(await signedHeaders(endpoint, key, request)), 'user-agent': 'madmin-go/3' }
    const reply = await sendRaw(endpoint, { ...request, headers }, ca)
    let { text } = reply
    if (reply.headers['content-type'] === 'application/octet-stream') {
      const { suite, salt } = readHeader(reply.bytes)
      const derived = await createKeyDerivation()(
        suite.derivation,
        key.secretAccessKey,
        salt,
        AbortSignal.timeout(60_000),
      )
      text = String(open({ suite, salt, key: derived }, reply.bytes))
    }
    const json = (text.startsWith('{') ? JSON.parse(text) : {}) as Record<string, unknown>
    return { result: reply.status < 300 ? 'ok' : (reply.code ?? String(json['Code'])), status: reply.status, json }
  }
}
