/** What a user does with the running release "holdfast": the command line in a pod, and S3 requests. */

import { createHash, randomUUID } from 'node:crypto'
import { expect } from 'chai'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'

const s3Host = 'holdfast-s3.store.svc.cluster.local'
const shellPod = 'holdfast-meta-0'

/** The way to the release's pods. */
export interface PodAccess {
  /** Returns stdout. */
  exec(pod: string, ...command: string[]): Promise<string>
  curl(...args: string[]): Promise<string>
  s3Address(): Promise<string>
}

export class Release {
  readonly #pods: PodAccess
  readonly #caFile: string | undefined
  readonly #objects = new Map<string, string>()
  #key: Credentials | undefined

  /** `caFile` is given for a release with TLS. */
  constructor(pods: PodAccess, caFile?: string) {
    this.#pods = pods
    this.#caFile = caFile
  }

  /** Runs a command as the chart's notes show, and returns its JSON document. */
  async holdfast<Result>(...args: string[]): Promise<Result> {
    const files = `/etc/holdfast/tls/meta-${shellPod}`
    const identity = this.#caFile === undefined ? [] : ['--cert', `${files}.pem`, '--cert-key', `${files}.key`]
    return JSON.parse(await this.#pods.exec(shellPod, 'holdfast', ...args, '--json', ...identity)) as Result
  }

  status(): Promise<ClusterStatus> {
    return this.holdfast('status')
  }

  /** Adds the first administrator and a bucket. */
  async setUp(): Promise<void> {
    this.#key = await this.holdfast<Credentials>('user', 'add', 'admin', '--policy', 'admin')
    await this.#s3('PUT', 'photos')
  }

  async #s3(method: string, path: string, body = ''): Promise<string> {
    const address = await this.#pods.s3Address()
    const key = `${this.#key?.accessKeyId}:${this.#key?.secretAccessKey}`
    const hash = `x-amz-content-sha256: ${createHash('sha256').update(body).digest('hex')}`
    const signature = ['--aws-sigv4', 'aws:amz:us-east-1:s3', '--user', key, '--header', hash]
    const request = ['--request', method, ...(body === '' ? [] : ['--data-binary', body])]
    const trust = this.#caFile === undefined ? [] : ['--cacert', this.#caFile]
    const url = `${this.#caFile === undefined ? 'http' : 'https'}://${s3Host}:7480/${path}`
    return this.#pods.curl(...signature, ...request, ...trust, '--resolve', `${s3Host}:7480:${address}`, url)
  }

  /** Puts a new object. */
  async put(): Promise<void> {
    const [path, body] = [`photos/${this.#objects.size}`, randomUUID().repeat(2500)]
    await this.#s3('PUT', path, body)
    this.#objects.set(path, body)
  }

  /** Puts a new object, and reads it and all earlier ones. */
  async putAndGet(): Promise<void> {
    await this.put()
    for (const [one, content] of this.#objects) expect((await this.#s3('GET', one)) === content, one).to.equal(true)
  }
}
