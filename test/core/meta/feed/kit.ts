/** Short forms of the commands that change bucket `photos` and its feed. They work on any state machine. */

import { noSettings, type SettingsChange } from '../../../../src/core/meta/schema/bucket-settings.ts'
import type { Operation } from '../../../../src/core/meta/schema/commands.ts'
import { userMetadataOf } from '../../../../src/core/meta/schema/records.ts'
import { type FeedConfig, feedDefault } from '../../../../src/model/replication/changes.ts'
import { anyCondition, etag, id, type World } from '../world.ts'

type Body = Parameters<World['run']>[0]

export const bucket = 'photos'

let ids = 0x1000
export const nextId = (): string => id(++ids)

export function configure(change: Partial<SettingsChange>, name = bucket): Body {
  return { kind: 'configureBucket', name, change: { set: noSettings, documents: [], removed: [], ...change } }
}

export const feedOn = (limits: Partial<FeedConfig> = {}, name = bucket): Body =>
  configure({ feed: { ...feedDefault, ...limits } }, name)
export const feedOff = (): Body => configure({ removed: ['feed'] })
export const versioning = (state: 'Enabled' | 'Suspended'): Body =>
  configure({ set: { ...noSettings, versioning: state } })

export function emptyPut(key: string, condition = anyCondition): Operation {
  const content = { size: 0, etag, chunks: [], stagedPages: 0, copies: 1, concern: 'one' as const }
  return { kind: 'put', bucket, key, ...content, contentType: '', metadata: userMetadataOf([]), condition }
}

export function commit(operations: readonly Operation[], lease = 0): Body {
  return { kind: 'commit', commitId: nextId(), lease, operations }
}

/** One atomic commit of empty objects. */
export const put = (...keys: string[]): Body => commit(keys.map((key) => emptyPut(key)))

export const numbered = (count: number, prefix = 'k'): string[] => Array.from({ length: count }, (_, i) => prefix + i)

export function remove(keys: readonly string[], versionId = ''): Body {
  const targets = keys.map((key) => ({ key, versionId, condition: {} }))
  return { kind: 'removeObjects', commitId: nextId(), bucket, targets, bypassGovernance: false, owner: [] }
}
