/** An application with one bucket and one key. It remembers all that it has written, and reads it back. */

import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutBucketVersioningCommand,
  PutObjectCommand,
  type S3Client,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { content, sha256 } from '../../support/content.ts'
import { Client, type Dialer } from '../../support/endpoint/client.ts'
import { type Key, sdkClient } from '../../support/endpoint/sdk-client.ts'

export interface Endpoint {
  readonly url: string
  readonly ca?: string
}

interface Written {
  readonly Key: string
  readonly VersionId?: string
  readonly sum: string
}

let seeds = 0

export class Application {
  /** The SHA-256 that each current object must have. */
  current = new Map<string, string>()
  readonly #versions: Written[] = []
  readonly #dialer: Dialer
  readonly #bucket: string
  readonly #key: Key

  constructor(dialer: Dialer, bucket: string, key: Key) {
    this.#dialer = dialer
    this.#bucket = bucket
    this.#key = key
  }

  async #at({ url, ca }: Endpoint, use: (s3: S3Client, Bucket: string) => Promise<void>): Promise<void> {
    const client = new Client(this.#dialer, url, ca)
    try {
      await use(sdkClient(client, url, this.#key), this.#bucket)
    } catch (error) {
      throw new Error(`${url}/${this.#bucket}: ${String(error)}`, { cause: error })
    } finally {
      client.destroy()
    }
  }

  createBucket(endpoint: Endpoint, { hasVersions = false } = {}): Promise<void> {
    return this.#at(endpoint, async (s3, Bucket) => {
      await s3.send(new CreateBucketCommand({ Bucket }))
      if (hasVersions)
        await s3.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
    })
  }

  put(endpoint: Endpoint, sizes: Readonly<Record<string, number>>): Promise<void> {
    return this.#at(endpoint, async (s3, Bucket) => {
      for (const [name, size] of Object.entries(sizes)) {
        const Body = content(++seeds, size)
        const sum = sha256(Body)
        const { VersionId } = await s3.send(new PutObjectCommand({ Bucket, Key: name, Body, Metadata: { sum } }))
        this.current.set(name, sum)
        if (VersionId !== undefined) this.#versions.push({ Key: name, VersionId, sum })
      }
    })
  }

  delete(endpoint: Endpoint, name: string): Promise<void> {
    return this.#at(endpoint, async (s3, Bucket) => {
      await s3.send(new DeleteObjectCommand({ Bucket, Key: name }))
      this.current.delete(name)
    })
  }

  /** Checks the listing, and the bytes and metadata of every object and version. */
  verify(endpoint: Endpoint): Promise<void> {
    return this.#at(endpoint, async (s3, Bucket) => {
      const { Contents = [] } = await s3.send(new ListObjectsV2Command({ Bucket }))
      expect(Contents.map((one) => one.Key)).to.have.members([...this.current.keys()])
      const current = [...this.current].map(([name, sum]): Written => ({ Key: name, sum }))
      for (const { sum, ...which } of [...current, ...this.#versions]) {
        const { Body, Metadata } = await s3.send(new GetObjectCommand({ Bucket, ...which }))
        expect([sha256(await Body!.transformToByteArray()), Metadata], JSON.stringify(which)).to.eql([sum, { sum }])
      }
    })
  }
}
