/**
 * Who may make each RPC in mode `required`. test/long/security/access.test.ts checks it on real nodes. The expectations are
 * not derived from the call table. Each request is harmless: an allowed one changes no object, user or node.
 */

import type { Method } from '../../../src/ports/net.ts'
import * as methods from '../../../src/wire/methods.ts'

export type AnyMethod = Method<unknown, unknown, unknown, unknown>

/** Every RPC that src/wire/methods.ts exports, in whichever table, by `Service/Name`. */
export const rpcs: ReadonlyMap<string, AnyMethod> = new Map(
  Object.values(methods)
    .flatMap((table) => Object.values(table) as AnyMethod[])
    .map((method) => [method.path.replace('/holdfast.v1.', ''), method]),
)

const policies = ['admin', 'operator', 'monitor', 'readwrite', 'readonly', 'writeonly'] as const
export const users = [...policies, 'no policy'] as const
export const nodes = ['meta', 'storage', 'gateway', 'witness'] as const
export const badKeys = ['wrong key', 'expired key', 'revoked key'] as const
export const badCertificates = ['wrong CA', 'expired certificate', 'revoked certificate'] as const
export const callerKinds = [...users, ...nodes, ...badKeys, ...badCertificates, 'none', 'plain text'] as const
export type CallerKind = (typeof callerKinds)[number]

const admins: readonly CallerKind[] = ['admin', 'meta']
const operators: readonly CallerKind[] = [...admins, 'operator']
const monitors: readonly CallerKind[] = [...operators, 'monitor', 'gateway']
const owners: readonly CallerKind[] = [...admins, 'readwrite', 'gateway']
const readers: readonly CallerKind[] = [...owners, 'readonly']
const writers: readonly CallerKind[] = [...owners, 'writeonly']
const clients: readonly CallerKind[] = [...users, 'meta', 'gateway']

/** The callers that are allowed, and the request. A function gets the node id of the caller's certificate. */
export type Entry = readonly [allowed: readonly CallerKind[], request: object | ((node: string) => object)]

const object = { bucket: 'missing', key: 'k' }
const put = { put: { ...object, copies: 1, write: 'one' } }
const version = { versionId: 'null' }
const id = 'ab'.repeat(16)
const stranger = { name: 'stranger', number: 999 }

/** By `Service/Name`. */
export const matrix: Readonly<Record<string, readonly Entry[]>> = {
  'Meta/CreateBucket': [[owners, { name: 'missing' }]],
  'Meta/DeleteBucket': [[owners, { name: 'missing' }]],
  'Meta/ListBuckets': [[clients, {}]],
  'Meta/CreateConfiguredBucket': [
    // Without a commit id, an allowed call creates nothing.
    [owners, { name: 'missing', config: '{"versioning":"Enabled"}' }],
    [['gateway'], { name: 'missing', owner: stranger }],
  ],
  'Meta/GetBucket': [[readers, { name: 'missing' }]],
  'Meta/ConfigureBucket': [[owners, { name: 'missing', change: '{"tags":null}' }]],
  'Meta/GetSigningKey': [[['gateway'], { name: 'missing' }]],
  'Meta/FindUser': [[[...admins, 'gateway'], { name: 'missing' }]],
  'Meta/ListUserBuckets': [[['gateway'], { user: stranger }]],
  'Meta/GrantLease': [[writers, {}]],
  'Meta/RenewLease': [[writers, {}]],
  'Meta/ReleaseLease': [[writers, {}]],
  'Meta/Place': [[writers, {}]],
  'Meta/StagePage': [[writers, {}]],
  'Meta/Commit': [
    [writers, { commitId: id, operations: [put] }],
    [owners, { commitId: id, operations: [{ put: { ...put.put, imported: version } }] }],
    [owners, { commitId: id, operations: [{ delete: object }] }],
    [owners, { commitId: id, operations: [{ copy: { ...object, fromBucket: 'missing', fromKey: 'from' } }] }],
  ],
  'Meta/CheckCommit': [[writers, { operations: [put] }]],
  'Meta/OpenObject': [[readers, object]],
  // Without a handle, the id can only name an upload of the caller.
  'Meta/ManifestPage': [[clients, { manifest: id }]],
  'Meta/ListObjects': [[readers, { bucket: 'missing' }]],
  'Meta/ListVersions': [[readers, { bucket: 'missing' }]],
  'Meta/ReadChanges': [[readers, { bucket: 'missing' }]],
  'Meta/UpdateObject': [[owners, { ...object, commitId: id, tags: {} }]],
  'Meta/RemoveObjects': [[owners, { bucket: 'missing', commitId: id, targets: [{ key: 'k' }] }]],
  'Meta/CreateUpload': [
    [writers, { ...object, commitId: id }],
    [writers, { ...object, commitId: id, attributes: { acl: {} } }],
    [owners, { ...object, commitId: id, attributes: { acl: { grants: [{ group: 'AllUsers', permission: 'READ' }] } } }],
    [owners, { ...object, commitId: id, imported: version }],
  ],
  'Meta/GetUpload': [[writers, object]],
  'Meta/ListParts': [[[...readers, 'writeonly'], { upload: object }]],
  'Meta/CompleteUpload': [
    [writers, { upload: object }],
    [owners, { upload: object, ifS3Match: '*' }],
    [owners, { upload: object, imported: version }],
  ],
  'Meta/AbortUpload': [[writers, object]],
  'Meta/ListUploads': [[readers, { bucket: 'missing' }]],
  // These two need a handle that OpenObject issued, and no caller here has one.
  'Meta/ManifestParts': [[[], { manifest: `${id}.${id}.missing/k` }]],
  'Meta/SeekManifest': [[[], { manifest: id }]],
  // Manifests that the caller may not read are ignored.
  'Meta/ClaimDownloads': [[clients, { reader: id }]],
  'Meta/ReportHistory': [
    [[...admins, 'gateway'], { kind: 'backup', machine: 'a', path: '/backup', incarnation: 1, index: 1 }],
  ],
  'Meta/ClaimBackup': [[admins, { id, step: 'abandon' }]],
  'Meta/GetPairing': [[readers, { name: 'missing' }]],
  'Meta/ChangePairing': [[owners, { bucket: 'missing', unpair: {} }]],
  'Meta/ImportChange': ['marker', 'update', 'remove'].map((kind) => [
    owners,
    { ...object, commitId: id, kind, version },
  ]),
  'Meta/ListReplicaVersions': [[readers, { bucket: 'missing' }]],
  'Meta/CommitChunks': [[admins, {}]],
  'Meta/LocateChunks': [[admins, {}]],
  'Meta/StatChunk': [[admins, {}]],
  'Meta/UnpinChunk': [[admins, {}]],
  'Meta/ReportReplica': [[clients, {}]],
  'Meta/Status': [[monitors, {}]],
  'Meta/OpenSession': [[clients, {}]],
  'Meta/KeepSession': [[clients, {}]],
  'Meta/CloseSession': [[clients, {}]],
  'Meta/SetQuota': [[admins, { bucket: 'missing' }]],
  'Meta/ListQuotas': [[admins, {}]],
  'Meta/SetErasure': [[admins, { bucket: 'missing', scheme: '4+2' }]],
  'Meta/ClearErasure': [[admins, { name: 'missing' }]],
  'Meta/ErasureStatus': [[monitors, {}]],
  'Meta/AddMetaMember': [[operators, {}]],
  'Meta/RemoveMetaMember': [[operators, {}]],
  'Meta/TransferLeadership': [[operators, { to: 'not a node' }]],
  'Meta/VersionStatus': [[monitors, {}]],
  'Meta/RaiseVersion': [[operators, {}]],
  'Meta/DeletesStatus': [[monitors, {}]],
  'Meta/ResumeDeletes': [[operators, {}]],
  'Meta/ClockStatus': [[monitors, {}]],
  'Meta/ConfirmClock': [[operators, {}]],
  'Meta/CorrectClock': [[operators, {}]],
  'Meta/Batch': [[clients, {}]],
  'Meta/CompareSecrets': [[admins, {}]],
  'Meta/GetDefaults': [[monitors, {}]],
  'Meta/SetDefaults': [[admins, {}]],
  'Meta/GetUndo': [[admins, {}]],
  'Meta/SetUndo': [[admins, { bucket: 'missing' }]],
  'Meta/Erase': [[admins, { bucket: 'missing', dryRun: true }]],
  'Meta/BucketUsage': [
    [clients, {}],
    [readers, { name: 'missing' }],
  ],
  'Meta/UserUsage': [
    [clients, {}],
    [admins, { name: 'missing' }],
  ],
  'Meta/ListTasks': [[monitors, {}]],
  'Meta/ReportTasks': [
    [[...admins, 'gateway'], { kind: 'replicator' }],
    [writers, { kind: 'nbd' }],
    [['gateway'], { kind: 'gateway' }],
    [[], { kind: 'meta', id: 'another' }],
  ],
  'Meta/ReportUsage': [[[...admins, 'gateway'], {}]],
  'Meta/ReportDownloads': [[clients, {}]],
  'Meta/SetRequestLimit': [[admins, { user: 'missing' }]],
  'Meta/ListRequestLimits': [[admins, {}]],
  'Meta/ListRefusals': [[admins, {}]],
  'Meta/ScrubStatus': [[monitors, {}]],
  'Meta/DirectScrub': [[operators, {}]],
  'Meta/RepairStatus': [[monitors, {}]],
  'Meta/PauseRepair': [[operators, { forMs: 1 }]],
  'Meta/ResumeRepair': [[operators, {}]],
  'Meta/SetRepair': [[operators, { preset: 'unknown' }]],
  'Meta/WhyChunk': [[monitors, {}]],
  'Meta/ListMachines': [[monitors, {}]],
  'Meta/ListRefills': [[admins, {}]],
  'Meta/Refill': [[admins, { step: 'place' }]],
  'Meta/DirectDisk': [[operators, {}]],
  'Meta/DirectMachine': [[operators, {}]],
  'Meta/DrillStatus': [[monitors, {}]],
  'Meta/DirectDrill': [[operators, {}]],
  'Meta/DirectRoll': [[operators, {}]],
  'Meta/ListReleases': [[monitors, {}]],
  'Meta/RemoveMachine': [[operators, {}]],
  'Meta/SetMemberCount': [[operators, {}]],
  'Meta/DirectNode': [
    [operators, { action: 'drain' }],
    [monitors, { action: 'show' }],
  ],
  'Meta/Balance': [
    [operators, { change: true, tolerance: 99 }],
    [monitors, {}],
  ],
  'Meta/CheckChunks': [[operators, {}]],
  'Meta/CheckObjects': [[admins, {}]],
  'Meta/Incidents': [[monitors, {}]],
  'Meta/CompareGateway': [[[...operators, 'gateway'], {}]],
  'Meta/AnnounceGateway': [[[...operators, 'gateway'], {}]],
  'Meta/ForgetGateway': [[operators, { name: 'missing' }]],
  'Meta/DiskGenerations': [[clients, {}]],
  'Meta/WhoAmI': [[clients, {}]],
  'Meta/CreateUser': [[admins, {}]],
  'Meta/DeleteUser': [[admins, {}]],
  'Meta/ListUsers': [[admins, {}]],
  'Meta/CreateKey': [[admins, {}]],
  'Meta/RevokeKey': [[admins, {}]],
  'Meta/AddUser': [[admins, {}]],
  'Meta/SetUserDisabled': [[admins, {}]],
  'Meta/AddKey': [
    [admins, { user: 'stranger' }],
    [clients, {}],
  ],
  'Meta/ListKeys': [
    [admins, { user: 'stranger' }],
    [admins, { childrenOf: 'missing' }],
    [clients, {}],
  ],
  'Meta/SetKeyDisabled': [[admins, { name: 'missing' }]],
  'Meta/CreateGroup': [[admins, {}]],
  'Meta/ChangeGroup': [[admins, {}]],
  'Meta/DeleteGroup': [[admins, {}]],
  'Meta/ListGroups': [[admins, {}]],
  'Meta/AssumeRole': [
    [clients, { durationSeconds: 1 }],
    [['gateway'], { durationSeconds: 1, client: {} }],
  ],
  'Meta/GetLimitedKey': [[['gateway'], { id: 'missing' }]],
  'Meta/GetAccessEpoch': [[['gateway'], {}]],
  'Meta/PutPolicy': [[admins, {}]],
  'Meta/GetPolicy': [[admins, {}]],
  'Meta/DeletePolicy': [[admins, {}]],
  'Meta/ListPolicies': [[admins, {}]],
  'Meta/AttachPolicy': [[admins, {}]],
  'Meta/SetGrant': [[admins, {}]],
  'Meta/CheckPolicy': [[admins, {}]],
  'Meta/SecurityStatus': [[monitors, {}]],
  'Meta/SetSecurityMode': [[admins, {}]],
  'Meta/RevokeCertificate': [[admins, {}]],
  'Meta/ImportAuthority': [[admins, {}]],
  'Meta/GetMasterKeyStatus': [[monitors, {}]],
  'Meta/RotateMasterKey': [[admins, {}]],
  'Meta/CancelKeyRotation': [[admins, {}]],
  'Meta/RetireMasterKeys': [[admins, {}]],
  'Meta/NoteMasterKeyExport': [[admins, {}]],
  'Meta/CreateToken': [[admins, {}]],
  'Meta/ListTokens': [[admins, {}]],
  'Meta/RevokeToken': [[admins, {}]],
  'Meta/PutRole': [[admins, {}]],
  'Meta/DeleteRole': [[admins, {}]],
  'Meta/ListRoles': [[admins, {}]],
  'Meta/GetEndpoint': [[monitors, {}]],
  'Meta/CheckEndpoint': [[admins, {}]],
  'Meta/SetEndpoint': [[admins, {}]],
  'Meta/InstallCertificate': [[admins, {}]],
  'Meta/PutAlertTarget': [[admins, {}]],
  'Meta/RemoveAlertTarget': [[admins, {}]],
  'Meta/ListAlerts': [
    [monitors, {}],
    [admins, { compare: [{ name: 'missing' }] }],
  ],
  'Meta/TestAlert': [[admins, {}]],
  'Meta/MuteAlert': [[operators, {}]],
  'Meta/ResumeAlerts': [[admins, {}]],
  // The malformed role is refused before the token.
  'Meta/ExchangeToken': [[[...clients, 'none'], { role: '?' }]],
  'Meta/CreateJob': [[admins, {}]],
  'Meta/ChangeJob': [[admins, {}]],
  'Meta/RemoveJob': [[admins, {}]],
  'Meta/GetJob': [[monitors, {}]],
  'Meta/GetJobSecret': [[admins, {}]],
  'Meta/ListJobs': [[monitors, {}]],
  'Meta/WaitJobs': [[monitors, {}]],
  'Meta/JobLags': [[monitors, {}]],
  'Meta/ListJobNotes': [[[...admins, 'gateway'], {}]],
  'Meta/AcquireJob': [[[...admins, 'gateway'], {}]],
  'Meta/SaveJob': [[[...admins, 'gateway'], {}]],
  'Meta/ReleaseJob': [[[...admins, 'gateway'], {}]],
  // The test also sends each request above on this stream.
  'Meta/FindLeader': [[clients, {}]],
  'Meta/Session': [[clients, { call: 1, whoAmI: {} }]],
  'Meta/Journal': [[admins, { isStopping: true }]],
  'Meta/ReportJournal': [[admins, { machine: 'one' }]],
  'Meta/DirectRescue': [[admins, { step: 'request', machine: 'one' }]],
  'Meta/Backup': [[admins, {}]],

  // test/meta/peers/transport.test.ts checks which messages a witness may send.
  'Raft/Messages': [[['meta', 'witness'], (from) => ({ from })]],
  'Raft/Snapshot': [[['meta'], (from) => ({ from })]],
  'Raft/Hello': [
    [['meta', 'witness'], (from) => ({ from })],
    [['meta'], (from) => ({ from, admits: true })],
    [['meta'], (from) => ({ from, security: { required: true } })],
  ],
  'Raft/Form': [[['meta'], (from) => ({ from })]],
  'Raft/RequestSurvey': [[['meta'], (from) => ({ from })]],
  'Raft/Survey': [[['meta'], (from) => ({ from })]],
  'Raft/OfferMasterKey': [[['meta'], (from) => ({ from })]],
  'Raft/HandedOver': [[['meta'], (from) => ({ from })]],
  'NodeControl/FindLeader': [[['storage'], (from) => ({ from })]],
  'NodeControl/Attach': [[['storage'], (node) => ({ register: { node } })]],
  // The first answer is a challenge. Any other needs a machine's key, which test/main/enrollment checks.
  'Enrollment/CheckIn': [[[...users, ...nodes, ...badKeys, 'revoked certificate', 'none'], {}]],
  'Enrollment/SyncAlerts': [[[], {}]],

  // Only a capability opens a chunk, and no caller here has one.
  'Storage/Chunks': [
    [[], { request: 1, get: { id: 1, disk: 1 } }],
    [[], { request: 1, putBegin: { id: 1, disk: 1, length: 1 } }],
  ],
  'Storage/PutChunk': [[[], { begin: { id: 1, disk: 1, length: 1 }, data: new Uint8Array(1) }]],
  'Storage/GetChunk': [[[], { id: 1, disk: 1 }]],
  // It is answered while all metadata is lost, and with it the list of revocations.
  'Restore/NewestBackup': [[['meta', 'revoked certificate'], {}]],
  'Storage/Ping': [[[...users, ...nodes, ...badKeys, 'revoked certificate', 'none'], {}]],
  'Storage/Identify': [[[...users, ...nodes, ...badKeys, 'revoked certificate', 'none'], {}]],
}

export const isOfStorageNode = (rpc: string): boolean => /^(Storage|Restore)\//.test(rpc)

/** How a caller is refused: as one who is known but not allowed, or as one who is unknown to the service. */
export function refusalOf(rpc: string, caller: CallerKind): 'PERMISSION_DENIED' | 'UNAUTHENTICATED' {
  if (isOfStorageNode(rpc) || rpc.startsWith('Enrollment/')) return 'UNAUTHENTICATED'
  const known: readonly CallerKind[] = rpc.startsWith('Meta/') ? [...users, ...nodes] : nodes
  return known.includes(caller) ? 'PERMISSION_DENIED' : 'UNAUTHENTICATED'
}
