/** A simulated secure cluster for each test of `store.apply`. */

import { readFileSync } from 'node:fs'
import { parseApplyFile } from '../../../src/config/apply/file.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { ApplyFile } from '../../../src/sdk/apply/types.ts'
import { identityOf, SecureCluster } from '../../storage/access/kit.ts'

// Virtual time would run out while the client loads it.
await import('../../../src/sdk/apply/apply.ts')

export const environment = { ALICE_SECRET: 'the-first-long-secret', OTHER: 'the-second-long-secret' }

const manual = readFileSync(new URL('../../../../docs/operating/apply.md', import.meta.url), 'utf8')
export const example: string = /```yaml\n(.*?)```/s.exec(manual)?.[1] ?? ''

export function fileOf(content: string | object): ApplyFile {
  return parseApplyFile(typeof content === 'string' ? content : JSON.stringify(content), {
    name: 'team.yaml',
    environment,
  })
}

export interface Site {
  readonly cluster: SecureCluster
  /** Has the key `root-key` of the administrator `root`. */
  readonly store: Store
  readonly login: (accessKeyId: string, secretAccessKey?: string) => Store
  /** All that a file can change, and the access epoch. */
  readonly state: () => Promise<unknown>
}

export function onSite(test: (site: Site) => Promise<void>, { metas = 1, storages = 1 } = {}): () => Promise<void> {
  return async () => {
    const cluster = new SecureCluster('required', metas)
    const { access, admin, buckets, usage } = await cluster.start(storages)
    const gateway = cluster.client({ tls: true, node: identityOf('gateway', 'g1') })
    const login: Site['login'] = (accessKeyId, secretAccessKey = environment.ALICE_SECRET) =>
      cluster.client({ tls: true, credentials: { accessKeyId, secretAccessKey } })
    const state = async (): Promise<unknown> => {
      const listed = await buckets.list()
      return Promise.all([
        ...[access.users, access.groups, access.policies, access.roles, admin.quotas].map((one) => one.list()),
        ...listed.map(({ name }) => buckets.get(name)),
        usage.limits(),
        gateway.access.gateway.accessEpoch(),
      ])
    }
    const credentials = { accessKeyId: 'root-key', secretAccessKey: environment.ALICE_SECRET }
    await cluster.run(access.users.add('root', { credentials, policies: ['admin'] }))
    await cluster.run(test({ cluster, store: login('root-key'), login, state }))
  }
}
