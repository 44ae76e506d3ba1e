/** Reads what a file asks for, and makes every check that needs no cluster. */

import { Field } from '../../../model/document-field.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ApplyFile } from '../types.ts'
import {
  type AccessContext,
  type AccessKind,
  checkName,
  readGroup,
  readPolicy,
  readRole,
  readUser,
  type WantedPolicy,
  type WantedRights,
  type WantedRole,
  type WantedUser,
} from './access.ts'
import { readAddress, type WantedAddress } from './address.ts'
import { readAlert, type WantedAlert } from './alerts.ts'
import { readArchive, type WantedArchive } from './archives.ts'
import { type Quota, readBucket, readQuota, type WantedBucket } from './buckets.ts'
import { readDefaults, type WantedDefaults } from './defaults.ts'
import { listOf, membersOf, unlessOff } from './values.ts'
import { readVolume, type WantedVolume } from './volumes.ts'

export interface Wanted extends Pick<AccessContext, 'removed'> {
  readonly field: Field
  /** Of the cluster. */
  readonly quota: Quota | null | undefined
  readonly buckets: readonly WantedBucket[]
  readonly policies: readonly WantedPolicy[]
  readonly groups: readonly WantedRights[]
  readonly users: readonly WantedUser[]
  readonly roles: readonly WantedRole[]
  readonly alerts: readonly WantedAlert[]
  readonly address: WantedAddress | undefined
  readonly defaults: WantedDefaults | undefined
  readonly archives: readonly WantedArchive[]
  readonly volumes: readonly WantedVolume[]
}

const sections = [
  'address',
  'defaults',
  'quota',
  'buckets',
  'policies',
  'groups',
  'users',
  'roles',
  'alerts',
  'archives',
  'volumes',
  'remove',
] as const

function readRemoved(field: Field | undefined): AccessContext['removed'] {
  field?.at('buckets')?.fail('apply never removes a bucket: use "holdfast rb BUCKET"')
  field?.at('volumes')?.fail('apply never removes a volume: use "holdfast volume rm VOLUME"')
  field?.at('alerts')?.fail('to remove an alert target, write NAME: none under alerts')
  field?.at('archives')?.fail('to remove an archive, write NAME: none under archives')
  const { users, keys, groups, roles, policies } = membersOf(field, ['users', 'keys', 'groups', 'roles', 'policies'])
  const read = (kind: AccessKind, list: Field | undefined): Map<string, Field> => {
    const items = list === undefined || list.value === null ? [] : listOf(list)
    for (const item of items) checkName(kind, item.text(), item)
    return new Map(items.map((item) => [item.text(), item]))
  }
  return {
    user: read('user', users),
    key: read('key', keys),
    group: read('group', groups),
    role: read('role', roles),
    policy: read('policy', policies),
  }
}

/** Throws INVALID_ARGUMENT, with the place in the file. */
export function readWanted(file: ApplyFile): Wanted {
  if (typeof (file as Partial<ApplyFile> | undefined)?.locate !== 'function') {
    throw new StoreError('INVALID_ARGUMENT', 'apply takes the result of readApplyFile or parseApplyFile')
  }
  const field = new Field(file.content, file.locate)
  // As in Docker Compose, these hold anchors.
  const extensions = field
    .entries()
    .map(([name]) => name)
    .filter((name): name is `x-${string}` => name.startsWith('x-'))
  const given = field.members([...sections, ...extensions])
  const context = { resolve: file.resolve, removed: readRemoved(given.remove) }
  const each = <T>(section: Field | undefined, read: (name: string, one: Field, context: AccessContext) => T): T[] =>
    section === undefined || section.value === null
      ? []
      : section.entries().map(([name, one]) => read(name, one, context))
  const wanted = {
    field,
    removed: context.removed,
    quota: unlessOff(given.quota, readQuota),
    buckets: each(given.buckets, readBucket),
    policies: each(given.policies, readPolicy),
    groups: each(given.groups, readGroup),
    users: each(given.users, readUser),
    roles: each(given.roles, readRole),
    alerts: each(given.alerts, readAlert),
    address: given.address && readAddress(given.address),
    defaults: given.defaults && readDefaults(given.defaults),
    archives: each(given.archives, readArchive),
    volumes: each(given.volumes, readVolume),
  }
  const ids = new Set<string>()
  for (const key of wanted.users.flatMap(({ keys }) => keys)) {
    if (ids.has(key.name)) key.field.fail(`access key ${key.name} appears twice`)
    ids.add(key.name)
  }
  return wanted
}
