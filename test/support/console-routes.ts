/** Who may use each route of the console. It is written apart from the route table, so that each checks the other. */

import { type BuiltInPolicyName, builtInPolicyNames } from '../../src/model/access/rules.ts'

export interface Expected {
  /** `anyone` needs no session. */
  readonly allowed: 'anyone' | readonly BuiltInPolicyName[]
  /** Offered by a console without a login that other machines can reach. */
  readonly isPublic: boolean
}

const admins = ['admin'] as const
const operators = ['admin', 'operator'] as const
const monitors = ['admin', 'operator', 'monitor'] as const
const readers = ['admin', 'readwrite', 'readonly'] as const
const owners = ['admin', 'readwrite'] as const

function rows(allowed: Expected['allowed'], isPublic: boolean, ...names: string[]): [string, Expected][] {
  return names.map((name) => [name, { allowed, isPublic }])
}

/** By `METHOD PATH`. */
export const expectedRoutes: ReadonlyMap<string, Expected> = new Map([
  ...rows('anyone', true, 'GET /', 'GET /console.js', 'GET /console.css'),
  ...rows('anyone', true, 'GET /api/session', 'POST /api/login', 'POST /api/logout'),
  ...rows('anyone', true, 'POST /api/oidc/begin', 'GET /oidc/callback', 'POST /api/oidc/finish'),
  ...rows(builtInPolicyNames, false, 'GET /api/own-keys', 'POST /api/own-key/add', 'POST /api/own-key/revoke'),
  ...rows(
    monitors,
    true,
    'GET /api/state',
    'GET /api/feed',
    'GET /api/chunk',
    'GET /api/erasure',
    'GET /api/background-tasks',
  ),
  ...rows(monitors, false, 'GET /api/defaults'),
  ...rows(admins, false, 'POST /api/defaults/erasure'),
  ...rows(monitors, true, 'GET /api/incidents', 'GET /api/incident'),
  ...rows(monitors, true, 'GET /api/drill', 'GET /api/drill/report', 'GET /api/drill/report.html'),
  ...rows(monitors, true, 'GET /api/drill/live'),
  ...rows(operators, false, 'GET /api/drill/live/targets', 'POST /api/drill/live', 'POST /api/drill/live/stop'),
  ...rows(admins, true, 'POST /api/drill', 'POST /api/drill/stop'),
  ...rows(builtInPolicyNames, true, 'GET /api/buckets'),
  ...rows(readers, true, 'GET /api/objects', 'GET /api/object', 'GET /api/volumes'),
  ...rows(readers, false, 'GET /api/download'),
  ...rows([...owners, 'writeonly'], false, 'PUT /api/upload', 'POST /api/folder/create'),
  ...rows(owners, false, 'POST /api/object/delete'),
  // The second request deletes the bucket that the first has made, so its caller is the owner.
  ...rows([...owners, 'ownbuckets'], false, 'POST /api/bucket/create', 'POST /api/bucket/delete'),
  ...rows(readers, false, 'GET /api/versions', 'POST /api/object/share', 'GET /api/bucket'),
  ...rows(owners, false, 'POST /api/object/restore', 'POST /api/bucket/versioning', 'POST /api/bucket/encryption'),
  ...rows(owners, false, 'POST /api/bucket/minio-compatible'),
  ...rows(builtInPolicyNames, true, 'GET /api/folders'),
  ...rows(builtInPolicyNames, false, 'POST /api/rights', 'GET /api/sharing', 'GET /api/archive'),
  ...rows(readers, false, 'GET /api/preview', 'GET /api/preview/image', 'GET /api/object/tags'),
  ...rows(owners, false, 'POST /api/object/tags'),
  // These read first, and find no sample bucket. test/long/console/console-restricted.test.ts tries their changes.
  ...rows(readers, false, 'POST /api/selection/count', 'POST /api/selection/delete', 'POST /api/archive'),
  ...rows(readers, false, 'GET /api/undo/bursts', 'POST /api/undo/step', 'POST /api/undo/object'),
  ...rows(readers, false, 'GET /api/deleted', 'POST /api/rewind/begin', 'POST /api/rewind/step'),
  ...rows(readers, false, 'POST /api/bucket/review', 'POST /api/bucket/setting'),
  ...rows(admins, false, 'GET /api/bucket/undo', 'POST /api/bucket/undo'),
  ...rows(monitors, false, 'GET /api/webhooks'),
  ...rows(admins, false, 'POST /api/webhook/add', 'POST /api/webhook/remove'),
  ...rows(admins, false, 'GET /api/quotas', 'POST /api/quota', 'GET /api/refusals', 'GET /api/buckets/removed'),
  ...rows(operators, false, 'GET /api/node/impact'),
  ...rows(operators, false, 'POST /api/node/maintenance', 'POST /api/node/drain', 'POST /api/node/activate'),
  ...rows(admins, false, 'GET /api/access', 'GET /api/policy', 'POST /api/grant'),
  ...rows(admins, false, 'POST /api/user/add', 'POST /api/user/remove', 'POST /api/key/add', 'POST /api/key/revoke'),
  ...rows(admins, false, 'POST /api/policy/put', 'POST /api/policy/remove'),
  ...rows(admins, false, 'POST /api/policy/attach', 'POST /api/policy/detach'),
  ...rows(admins, false, 'GET /api/groups', 'GET /api/group'),
  ...rows(admins, false, 'POST /api/group/add', 'POST /api/group/change', 'POST /api/group/remove'),
  ...rows(builtInPolicyNames, false, 'POST /api/own-key/state', 'GET /api/tasks', 'POST /api/task/remove'),
  ...rows(monitors, true, 'GET /api/history', 'GET /api/machines', 'GET /api/disks', 'GET /api/migrations'),
  ...rows(operators, false, ...['add', 'replace', 'remove', 'activate'].map((action) => `POST /api/disk/${action}`)),
  ...rows(operators, false, 'POST /api/machine/maintenance', 'POST /api/machine/activate', 'POST /api/machine/remove'),
  ...rows(admins, false, 'GET /api/tokens', 'POST /api/token/create', 'POST /api/token/revoke'),
  ...rows(admins, false, 'GET /api/parked', 'POST /api/rule/add', 'POST /api/rule/verify', 'POST /api/rule/remove'),
  ...rows(admins, false, 'POST /api/rule/pause', 'POST /api/rule/resume', 'POST /api/migration/cancel'),
  ...rows(admins, false, 'POST /api/migration/plan', 'POST /api/migration/start'),
  ...rows(admins, false, 'POST /api/migration/verify', 'POST /api/migration/finish'),
  ...rows(admins, false, 'GET /api/archives/points', 'GET /api/archives/restores'),
  ...rows(admins, false, ...['add', 'run', 'rehearse', 'pause', 'resume'].map((name) => `POST /api/archives/${name}`)),
  ...rows(admins, false, ...['remove', 'get', 'result', 'cancel'].map((name) => `POST /api/archives/${name}`)),
  ...rows(monitors, false, 'GET /api/alerts'),
  ...rows(operators, false, 'POST /api/alert/mute'),
  ...rows(
    admins,
    false,
    'POST /api/alert/add',
    'POST /api/alert/test',
    'POST /api/alert/remove',
    'POST /api/alert/resume',
  ),
  ...rows([...owners, 'writeonly'], false, 'POST /api/volume/create'),
  // These come before the creation, so a caller without the right finds the volume that the administrator has left.
  ...rows(owners, false, 'POST /api/volume/resize', 'POST /api/volume/delete'),
  ...rows(owners, false, 'POST /api/volume/snapshot', 'POST /api/volume/clone'),
  ...rows(owners, false, 'POST /api/volume/rollback', 'POST /api/volume/schedule'),
])

/** Well-formed parameters for every route. They name things that do not exist. */
export const sampleInput = {
  bucket: 'sample',
  // A step of a delete takes one folder, so the key lies inside it.
  key: 'sample/sample',
  folder: 'sample/',
  setting: 'cors',
  version: '1',
  id: '0000000000009999',
  node: 'sample',
  user: 'sample',
  policy: 'sample',
  document: '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}]}',
  level: 'read',
  place: 'sample',
  accessKeyId: 'HFSAMPLESAMPLESAMPLE',
  scenario: 'sample',
  group: 'sample',
  machine: 'sample',
  volume: 'sample',
  size: '1MiB',
  newSize: '2MiB',
  snapshot: 'sample',
  clone: 'sample-clone',
  versionId: '0000000000009999',
  state: 'on',
  scheme: 'off',
  seconds: '60',
  at: '1h',
  atMs: '1',
  skipAfter: '1',
}

export function sampleUrl(path: string): string {
  return `${path}?${new URLSearchParams(path === '/api/incident' ? { id: '9999' } : sampleInput)}`
}
