/** A real gateway on a small cluster, all in this process, with three users and their AWS SDK clients. */

import {
  CreateBucketCommand,
  type CreateBucketCommandInput,
  type S3Client,
  type S3ClientConfig,
} from '@aws-sdk/client-s3'
import { type Serving, type ServingOverrides, startServing } from '../../../src/main/gateway/serving.ts'
import type { ServingSettings } from '../../../src/main/gateway/settings.ts'
import type { Credentials, Store } from '../../../src/main/index.ts'
import { type SmallCluster, type SmallClusterOptions, startSmallCluster } from './cluster.ts'
import { type RawReply, type RawRequest, s3Client, sendRaw, signedHeaders } from './requests.ts'

/** `main` and `alt` have the policy `ownbuckets`. */
export type TestUser = 'main' | 'alt' | 'admin'

export interface GatewayOptions extends ServingOverrides {
  readonly settings?: Partial<ServingSettings>
}

export interface TestGateway extends Serving {
  readonly endpoint: string
}

export class GatewayKit {
  readonly #cleanups: (() => unknown)[] = []
  #buckets = 0
  cluster!: SmallCluster
  /** A native client. */
  store!: Store
  gateway!: TestGateway
  endpoint = ''
  keys!: Readonly<Record<TestUser, Credentials>>
  main!: S3Client
  alt!: S3Client
  admin!: S3Client

  async start({
    storage = 3,
    disks = 1,
    metaFlags = {},
    ...options
  }: GatewayOptions & SmallClusterOptions = {}): Promise<void> {
    this.cluster = await startSmallCluster({ storage, disks, metaFlags })
    this.#cleanups.push(() => this.cluster.stop())
    this.store = this.cluster.store
    const add = (name: string, policy: string): Promise<Credentials> =>
      this.store.access.users.add(name, { policies: [policy] })
    this.keys = {
      main: await add('main', 'ownbuckets'),
      alt: await add('alt', 'ownbuckets'),
      admin: await add('admin', 'admin'),
    }
    this.gateway = await this.addGateway(options)
    this.endpoint = this.gateway.endpoint
    this.main = this.client('main')
    this.alt = this.client('alt')
    this.admin = this.client('admin')
  }

  /** Another gateway of the same cluster. `stop` stops it too. */
  async addGateway({ settings, ...overrides }: GatewayOptions = {}): Promise<TestGateway> {
    const serving = await startServing(
      {
        connection: { meta: [this.cluster.meta] },
        startedMs: Date.now(),
        host: '127.0.0.1',
        port: 0,
        domains: [],
        trustedProxies: [],
        region: 'us-east-1',
        hasAccessLog: false,
        showsMetrics: true,
        drainMs: 100,
        ...settings,
      },
      { by: 'gateway' },
      overrides,
    )
    this.#cleanups.push(() => serving.stop())
    await serving.ready(undefined)
    return { ...serving, endpoint: `${settings?.tls ? 'https' : 'http'}://127.0.0.1:${serving.port}` }
  }

  /** `config` may name the endpoint of another gateway. */
  client(user: TestUser | Credentials, config: S3ClientConfig = {}): S3Client {
    const client = s3Client(this.endpoint, typeof user === 'string' ? this.keys[user] : user, config)
    this.#cleanups.push(() => client.destroy())
    return client
  }

  /** Creates a bucket of `main` with a new name. */
  async bucket(input: Omit<CreateBucketCommandInput, 'Bucket'> = {}): Promise<string> {
    const name = `bucket-${++this.#buckets}`
    await this.main.send(new CreateBucketCommand({ ...input, Bucket: name }))
    return name
  }

  /** Sends a request that is signed by `as`, by default `main`. */
  async send(
    request: RawRequest & { readonly as?: TestUser | 'anonymous'; readonly endpoint?: string },
  ): Promise<RawReply> {
    const { as = 'main', endpoint = this.endpoint } = request
    if (as === 'anonymous') return sendRaw(endpoint, request)
    return sendRaw(endpoint, { ...request, headers: await signedHeaders(endpoint, this.keys[as], request) })
  }

  async stop(): Promise<void> {
    for (const cleanup of this.#cleanups.splice(0).reverse()) await cleanup()
  }
}

/** Call it inside `describe`. The kit runs while the tests of that block do. */
export function useGateway(options: GatewayOptions & SmallClusterOptions = {}): GatewayKit {
  const kit = new GatewayKit()
  before(() => kit.start(options))
  after(() => kit.stop())
  return kit
}
