/** A typed descriptor for every RPC. test/wire/methods.test.ts compares them with the .proto files. */

import type protobuf from 'protobufjs/minimal.js'
import type { MetaPermission } from '../model/access/actions.ts'
import { asStoreError, type Outcome, StoreError } from '../model/errors.ts'
import { limits } from '../model/limits.ts'
import type { Method } from '../ports/net.ts'
import { bulkReply, bulkRequest, isOfPut, encodeGetData, encodePutData } from './data-frames.ts'
import { type holdfast, v1 } from './messages.ts'
import { type Codec, type Guarded, method } from './method.ts'
import { encodeRaftFrame, readRaftFrame } from './raft-frames.ts'
import { callOf, writeReply, writeRequest, readReply, readRequest, type SessionRequest } from './session-frames.ts'

const meta = '/holdfast.v1.Meta/'
const storage = '/holdfast.v1.Storage/'
const raft = '/holdfast.v1.Raft/'

const session = method(
  `${meta}Session`,
  'stream',
  // Each request on the stream also needs the permission of its own row.
  'authenticated',
  {
    encode: (message: holdfast.v1.MetaRequest.$Properties, writer) =>
      writeRequest(message, writer) ?? v1.MetaRequest.encode(message, writer),
    decode: (from) => (from instanceof Uint8Array ? readRequest(from) : undefined) ?? v1.MetaRequest.decode(from),
  },
  {
    encode: (message: holdfast.v1.MetaReply.$Properties, writer) =>
      writeReply(message, writer) ?? v1.MetaReply.encode(message, writer),
    decode: (bytes) => readReply(bytes) ?? v1.MetaReply.decode(bytes),
  },
)

/** Throws INVALID_ARGUMENT for an oversized message, which would break the shared stream. */
function checkSize(bytes: Uint8Array, what: string, outcome: Outcome): Uint8Array {
  if (bytes.length <= limits.messageBytesMax) return bytes
  const reason = `${what} of ${bytes.length} bytes is larger than the limit of ${limits.messageBytesMax}`
  throw new StoreError('INVALID_ARGUMENT', `${reason}: ask for less at once`, { outcome })
}

/** Decodes a message, or substitutes `refused` so that only its call fails. Throws if the call id is unreadable. */
function readOrRefused<T>(
  bytes: Uint8Array,
  read: (bytes: Uint8Array) => T,
  refused: (call: number, error: StoreError) => T,
): T {
  try {
    return read(bytes)
  } catch (error) {
    const call = callOf(bytes)
    if (call === undefined) throw error
    return refused(call, asStoreError(error, 'read a message'))
  }
}

function refusedRequest(call: number, refusal: StoreError): SessionRequest {
  return Object.assign(v1.MetaRequest.decode(v1.MetaRequest.encode({ call }).finish()), { refusal })
}

/** INTERNAL with an unknown outcome, because a correct node never sends a malformed reply. */
function refusedReply(call: number, { message }: StoreError): holdfast.v1.MetaReply {
  const error = { code: 'INTERNAL', message: `read an answer: ${message}` }
  return v1.MetaReply.decode(v1.MetaReply.encode({ call, error }).finish())
}

/**
 * How the SDK sends a call. `once` changes state, and goes through the client session to execute exactly once. Any node
 * may answer `reads`. Object listings go to the `leader`, because the node that served the first page keeps their snapshot.
 */
type Route = 'leader' | 'once' | 'reads'

interface MetaRow<P extends MetaPermission> extends Guarded<P> {
  readonly route: Route
  readonly isClientTraffic: boolean
}

function rowsOf(isClientTraffic: boolean) {
  return <P extends MetaPermission, QIn, QOut, RIn, ROut>(
    name: string,
    route: Route,
    permission: P,
    request: Codec<QIn, QOut, Uint8Array | protobuf.Reader>,
    reply: Codec<RIn, ROut>,
  ): Method<QIn, RIn, QOut, ROut> & MetaRow<P> => ({
    ...method(`${meta}${name}`, 'unary', permission, request, reply),
    route,
    isClientTraffic,
  })
}

/** A call that counts as client traffic. */
const client = rowsOf(true)
/** An admin, monitoring or background call. */
const other = rowsOf(false)

/**
 * The call table of the Meta service. Each row is served as a unary method and on the Session stream, and gives its
 * handler's type. The key is the call's field name in `MetaRequest` and `MetaReply`.
 */
export const metaCalls = {
  createBucket: client('CreateBucket', 'once', 's3:CreateBucket', v1.CreateBucketRequest, v1.CreateBucketReply),
  deleteBucket: client('DeleteBucket', 'once', 's3:DeleteBucket', v1.DeleteBucketRequest, v1.Empty),
  listBuckets: client('ListBuckets', 'reads', 'authenticated', v1.Empty, v1.ListBucketsReply),
  createConfiguredBucket: client(
    'CreateConfiguredBucket',
    'once',
    's3:CreateBucket',
    v1.CreateConfiguredBucketRequest,
    v1.CreateBucketReply,
  ),
  getBucket: other('GetBucket', 'leader', 'per-object', v1.NameRequest, v1.BucketDetails),
  configureBucket: client('ConfigureBucket', 'once', 'per-object', v1.ConfigureBucketRequest, v1.BucketDetails),
  getSigningKey: other('GetSigningKey', 'leader', 'gateway', v1.NameRequest, v1.SigningKey),
  findUser: other('FindUser', 'leader', 'holdfast:ReadAccess', v1.NameRequest, v1.UserId),
  listUserBuckets: other('ListUserBuckets', 'leader', 'gateway', v1.ListUserBucketsRequest, v1.ListBucketsReply),
  grantLease: client('GrantLease', 'once', 'writer', v1.GrantLeaseRequest, v1.Lease),
  renewLease: client('RenewLease', 'once', 'writer', v1.RenewLeaseRequest, v1.Lease),
  releaseLease: other('ReleaseLease', 'once', 'writer', v1.ReleaseLeaseRequest, v1.Empty),
  place: client('Place', 'leader', 'writer', v1.PlaceRequest, v1.PlaceReply),
  stagePage: client('StagePage', 'leader', 'writer', v1.StagePageRequest, v1.Empty),
  commit: client('Commit', 'leader', 'per-object', v1.CommitRequest, v1.CommitReply),
  checkCommit: client('CheckCommit', 'leader', 'per-object', v1.CheckCommitRequest, v1.CheckCommitReply),
  openObject: client('OpenObject', 'reads', 's3:GetObject', v1.OpenObjectRequest, v1.OpenObjectReply),
  manifestPage: client('ManifestPage', 'reads', 'per-object', v1.ManifestPageRequest, v1.ManifestPageReply),
  listObjects: client('ListObjects', 'leader', 's3:ListBucket', v1.ListObjectsRequest, v1.ListObjectsReply),
  listVersions: client('ListVersions', 'leader', 'per-object', v1.ListVersionsRequest, v1.ListVersionsReply),
  readChanges: other('ReadChanges', 'leader', 'per-object', v1.ReadChangesRequest, v1.ReadChangesReply),
  updateObject: client('UpdateObject', 'once', 'per-object', v1.UpdateObjectRequest, v1.UpdateObjectReply),
  removeObjects: client('RemoveObjects', 'leader', 'per-object', v1.RemoveObjectsRequest, v1.RemoveObjectsReply),
  createUpload: client('CreateUpload', 'once', 'per-object', v1.CreateUploadRequest, v1.UploadEntry),
  getUpload: client('GetUpload', 'leader', 'per-object', v1.UploadName, v1.UploadEntry),
  listParts: client('ListParts', 'leader', 'per-object', v1.ListPartsRequest, v1.ListPartsReply),
  completeUpload: client('CompleteUpload', 'once', 'per-object', v1.CompleteUploadRequest, v1.ObjectEntry),
  abortUpload: client('AbortUpload', 'once', 'per-object', v1.UploadName, v1.Empty),
  listUploads: client('ListUploads', 'leader', 'per-object', v1.ListUploadsRequest, v1.ListUploadsReply),
  manifestParts: client('ManifestParts', 'reads', 'per-object', v1.ManifestPartsRequest, v1.ListPartsReply),
  claimDownloads: other('ClaimDownloads', 'leader', 'per-object', v1.ClaimDownloadsRequest, v1.Empty),
  claimBackup: other('ClaimBackup', 'leader', 'holdfast:Backup', v1.ClaimBackupRequest, v1.ClaimBackupReply),
  reportHistory: other('ReportHistory', 'leader', 'holdfast:Backup', v1.ReportHistoryRequest, v1.ReportHistoryReply),
  reportJournal: other('ReportJournal', 'leader', 'holdfast:Backup', v1.ReportJournalRequest, v1.Empty),
  directRescue: other('DirectRescue', 'leader', 'holdfast:Backup', v1.DirectRescueRequest, v1.DirectRescueReply),
  seekManifest: client('SeekManifest', 'reads', 'per-object', v1.SeekManifestRequest, v1.SeekManifestReply),
  getPairing: other('GetPairing', 'leader', 's3:GetReplicationConfiguration', v1.NameRequest, v1.PairingReply),
  changePairing: other(
    'ChangePairing',
    'once',
    's3:PutReplicationConfiguration',
    v1.ChangePairingRequest,
    v1.PairingReply,
  ),
  importChange: other('ImportChange', 'once', 'per-object', v1.ImportChangeRequest, v1.ImportResult),
  listReplicaVersions: other(
    'ListReplicaVersions',
    'leader',
    's3:ListBucketVersions',
    v1.ListReplicaVersionsRequest,
    v1.ListReplicaVersionsReply,
  ),
  commitChunks: client('CommitChunks', 'leader', 'holdfast:Chunks', v1.CommitChunksRequest, v1.CommitChunksReply),
  statChunk: client('StatChunk', 'reads', 'holdfast:Chunks', v1.ChunkIdRequest, v1.StatChunkReply),
  locateChunks: other('LocateChunks', 'reads', 'holdfast:Chunks', v1.LocateChunksRequest, v1.ManifestPageReply),
  unpinChunk: client('UnpinChunk', 'once', 'holdfast:Chunks', v1.ChunkIdRequest, v1.Empty),
  reportReplica: other('ReportReplica', 'leader', 'authenticated', v1.ReportReplicaRequest, v1.Empty),
  status: other('Status', 'leader', 'holdfast:Monitor', v1.Empty, v1.StatusReply),
  openSession: other('OpenSession', 'leader', 'authenticated', v1.OpenSessionRequest, v1.OpenSessionReply),
  keepSession: other('KeepSession', 'leader', 'authenticated', v1.SessionIdRequest, v1.Empty),
  closeSession: other('CloseSession', 'leader', 'authenticated', v1.SessionIdRequest, v1.Empty),

  setQuota: other('SetQuota', 'once', 'holdfast:Quotas', v1.SetQuotaRequest, v1.Empty),
  listQuotas: other('ListQuotas', 'leader', 'holdfast:Quotas', v1.Empty, v1.ListQuotasReply),
  setErasure: other('SetErasure', 'once', 'holdfast:Quotas', v1.SetErasureRequest, v1.SetErasureReply),
  clearErasure: other('ClearErasure', 'once', 'holdfast:Quotas', v1.NameRequest, v1.ClearErasureReply),
  erasureStatus: other('ErasureStatus', 'leader', 'holdfast:Monitor', v1.ErasureStatusRequest, v1.ErasureStatusReply),
  addMetaMember: other('AddMetaMember', 'leader', 'holdfast:Membership', v1.AddMetaMemberRequest, v1.MetaMembersReply),
  removeMetaMember: other(
    'RemoveMetaMember',
    'leader',
    'holdfast:Membership',
    v1.RemoveMetaMemberRequest,
    v1.MetaMembersReply,
  ),
  transferLeadership: other(
    'TransferLeadership',
    'leader',
    'holdfast:Operate',
    v1.TransferLeadershipRequest,
    v1.TransferLeadershipReply,
  ),
  versionStatus: other('VersionStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.VersionStatusReply),
  raiseVersion: other('RaiseVersion', 'leader', 'holdfast:Membership', v1.RaiseVersionRequest, v1.VersionStatusReply),
  deletesStatus: other('DeletesStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.DeletesStatusReply),
  resumeDeletes: other(
    'ResumeDeletes',
    'leader',
    'holdfast:Membership',
    v1.ResumeDeletesRequest,
    v1.DeletesStatusReply,
  ),
  listTasks: other('ListTasks', 'leader', 'holdfast:Monitor', v1.ListTasksRequest, v1.ListTasksReply),
  reportTasks: other('ReportTasks', 'leader', 'authenticated', v1.ProcessTasks, v1.Empty),
  clockStatus: other('ClockStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.ClockStatusReply),
  confirmClock: other('ConfirmClock', 'leader', 'holdfast:Membership', v1.Empty, v1.ClockStatusReply),
  correctClock: other('CorrectClock', 'leader', 'holdfast:Membership', v1.Empty, v1.ClockStatusReply),
  // Each call in it also needs the permission of its own row.
  batch: other('Batch', 'leader', 'authenticated', v1.BatchRequest, v1.BatchReply),
  compareSecrets: other(
    'CompareSecrets',
    'leader',
    'holdfast:ManageAccess',
    v1.CompareSecretsRequest,
    v1.CompareSecretsReply,
  ),
  getDefaults: other('GetDefaults', 'leader', 'holdfast:Monitor', v1.Empty, v1.DefaultsReply),
  setDefaults: other('SetDefaults', 'leader', 'holdfast:ManageAccess', v1.SetDefaultsRequest, v1.DefaultsReply),
  getUndo: other('GetUndo', 'leader', 'holdfast:Undo', v1.GetUndoRequest, v1.GetUndoReply),
  setUndo: other('SetUndo', 'leader', 'holdfast:Undo', v1.SetUndoRequest, v1.SetUndoReply),
  erase: other('Erase', 'leader', 'holdfast:Undo', v1.EraseRequest, v1.EraseReply),
  bucketUsage: other('BucketUsage', 'leader', 'authenticated', v1.NameRequest, v1.UsageList),
  userUsage: other('UserUsage', 'leader', 'authenticated', v1.NameRequest, v1.UsageList),
  reportUsage: other('ReportUsage', 'leader', 'authenticated', v1.ReportUsageRequest, v1.Empty),
  reportDownloads: other('ReportDownloads', 'leader', 'authenticated', v1.ReportDownloadsRequest, v1.Empty),
  setRequestLimit: other('SetRequestLimit', 'once', 'holdfast:ManageAccess', v1.RequestLimit, v1.Empty),
  listRequestLimits: other('ListRequestLimits', 'leader', 'holdfast:ReadAccess', v1.Empty, v1.RequestLimitList),
  listRefusals: other('ListRefusals', 'leader', 'holdfast:ReadAccess', v1.Empty, v1.RefusalList),
  drillStatus: other('DrillStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.DrillStatusReply),
  directDrill: other('DirectDrill', 'leader', 'holdfast:Operate', v1.DirectDrillRequest, v1.DirectDrillReply),
  listReleases: other('ListReleases', 'leader', 'holdfast:Monitor', v1.Empty, v1.ListReleasesReply),
  directRoll: other('DirectRoll', 'leader', 'holdfast:Operate', v1.DirectRollRequest, v1.DirectRollReply),
  scrubStatus: other('ScrubStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.ScrubStatusReply),
  directScrub: other('DirectScrub', 'leader', 'holdfast:Operate', v1.DirectScrubRequest, v1.DirectScrubReply),
  repairStatus: other('RepairStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.RepairStatusReply),
  pauseRepair: other('PauseRepair', 'leader', 'holdfast:Operate', v1.PauseRepairRequest, v1.RepairStatusReply),
  resumeRepair: other('ResumeRepair', 'leader', 'holdfast:Operate', v1.Empty, v1.RepairStatusReply),
  setRepair: other('SetRepair', 'leader', 'holdfast:Operate', v1.SetRepairRequest, v1.RepairStatusReply),
  whyChunk: other('WhyChunk', 'leader', 'holdfast:Monitor', v1.ChunkIdRequest, v1.WhyChunkReply),
  directNode: other('DirectNode', 'leader', 'holdfast:Operate', v1.DirectNodeRequest, v1.DirectNodeReply),
  directDisk: other('DirectDisk', 'leader', 'holdfast:Operate', v1.DirectDiskRequest, v1.DirectDiskReply),
  listRefills: other('ListRefills', 'leader', 'holdfast:Backup', v1.ListRefillsRequest, v1.ListRefillsReply),
  refill: other('Refill', 'leader', 'holdfast:Backup', v1.RefillRequest, v1.RefillReply),
  listMachines: other('ListMachines', 'leader', 'holdfast:Monitor', v1.Empty, v1.MachineList),
  directMachine: other('DirectMachine', 'leader', 'holdfast:Operate', v1.DirectMachineRequest, v1.DirectMachineReply),
  removeMachine: other(
    'RemoveMachine',
    'leader',
    'holdfast:Membership',
    v1.RemoveMachineRequest,
    v1.RemoveMachineReply,
  ),
  setMemberCount: other('SetMemberCount', 'leader', 'holdfast:Membership', v1.SetMemberCountRequest, v1.MachineList),
  balance: other('Balance', 'leader', 'holdfast:Operate', v1.BalanceRequest, v1.BalanceReply),
  checkChunks: other('CheckChunks', 'leader', 'holdfast:Operate', v1.CheckChunksRequest, v1.CheckChunksReply),
  checkObjects: other('CheckObjects', 'leader', 'holdfast:CheckObjects', v1.FsckPlace, v1.CheckObjectsReply),
  incidents: other('Incidents', 'leader', 'holdfast:Monitor', v1.IncidentsRequest, v1.IncidentsReply),
  compareGateway: other('CompareGateway', 'leader', 'authenticated', v1.CompareGatewayRequest, v1.CompareGatewayReply),
  announceGateway: other('AnnounceGateway', 'leader', 'authenticated', v1.AnnounceGatewayRequest, v1.Empty),
  forgetGateway: other('ForgetGateway', 'leader', 'holdfast:Operate', v1.NameRequest, v1.Empty),

  findLeader: other('FindLeader', 'leader', 'authenticated', v1.FindLeaderRequest, v1.FindLeaderReply),
  diskGenerations: other('DiskGenerations', 'leader', 'authenticated', v1.Empty, v1.DiskGenerationsReply),
  whoAmI: other('WhoAmI', 'leader', 'authenticated', v1.Empty, v1.WhoAmIReply),
  createUser: other('CreateUser', 'once', 'holdfast:ManageAccess', v1.CreateUserRequest, v1.AccessKey),
  deleteUser: other('DeleteUser', 'once', 'holdfast:ManageAccess', v1.NameRequest, v1.Empty),
  listUsers: other('ListUsers', 'leader', 'holdfast:ReadAccess', v1.ListUsersRequest, v1.ListUsersReply),
  createKey: other('CreateKey', 'once', 'holdfast:ManageAccess', v1.CreateKeyRequest, v1.AccessKey),
  revokeKey: other('RevokeKey', 'once', 'holdfast:ManageAccess', v1.RevokeKeyRequest, v1.Empty),
  addUser: other('AddUser', 'once', 'holdfast:ManageAccess', v1.AddUserRequest, v1.Empty),
  setUserDisabled: other('SetUserDisabled', 'once', 'holdfast:ManageAccess', v1.SetDisabledRequest, v1.Empty),
  addKey: other('AddKey', 'once', 'holdfast:ManageAccess', v1.AddKeyRequest, v1.ListKeysReply),
  listKeys: other('ListKeys', 'leader', 'holdfast:ReadAccess', v1.ListKeysRequest, v1.ListKeysReply),
  setKeyDisabled: other('SetKeyDisabled', 'once', 'holdfast:ManageAccess', v1.SetDisabledRequest, v1.Empty),
  createGroup: other('CreateGroup', 'once', 'holdfast:ManageAccess', v1.ChangeGroupRequest, v1.Empty),
  changeGroup: other('ChangeGroup', 'once', 'holdfast:ManageAccess', v1.ChangeGroupRequest, v1.Empty),
  deleteGroup: other('DeleteGroup', 'once', 'holdfast:ManageAccess', v1.NameRequest, v1.Empty),
  listGroups: other('ListGroups', 'leader', 'holdfast:ReadAccess', v1.ListGroupsRequest, v1.ListGroupsReply),
  assumeRole: other('AssumeRole', 'leader', 'authenticated', v1.AssumeRoleRequest, v1.AssumeRoleReply),
  getLimitedKey: other('GetLimitedKey', 'leader', 'gateway', v1.KeyReference, v1.SigningKey),
  getAccessEpoch: other('GetAccessEpoch', 'leader', 'gateway', v1.Empty, v1.AccessEpochReply),
  putPolicy: other('PutPolicy', 'once', 'holdfast:ManageAccess', v1.Policy, v1.Empty),
  getPolicy: other('GetPolicy', 'leader', 'holdfast:ReadAccess', v1.NameRequest, v1.Policy),
  deletePolicy: other('DeletePolicy', 'once', 'holdfast:ManageAccess', v1.NameRequest, v1.Empty),
  listPolicies: other('ListPolicies', 'leader', 'holdfast:ReadAccess', v1.Empty, v1.ListPoliciesReply),
  attachPolicy: other('AttachPolicy', 'once', 'holdfast:ManageAccess', v1.AttachPolicyRequest, v1.Empty),
  setGrant: other('SetGrant', 'once', 'holdfast:ManageAccess', v1.SetGrantRequest, v1.Empty),
  checkPolicy: other('CheckPolicy', 'leader', 'holdfast:ReadAccess', v1.CheckPolicyRequest, v1.CheckPolicyReply),
  securityStatus: other('SecurityStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.SecurityStatusReply),
  setSecurityMode: other(
    'SetSecurityMode',
    'once',
    'holdfast:ManageAccess',
    v1.SetSecurityModeRequest,
    v1.SecurityStatusReply,
  ),
  revokeCertificate: other('RevokeCertificate', 'once', 'holdfast:ManageAccess', v1.RevokedCertificate, v1.Empty),
  importAuthority: other('ImportAuthority', 'leader', 'holdfast:ManageAccess', v1.ImportAuthorityRequest, v1.Empty),
  getMasterKeyStatus: other('GetMasterKeyStatus', 'leader', 'holdfast:Monitor', v1.Empty, v1.MasterKeyStatus),
  rotateMasterKey: other(
    'RotateMasterKey',
    'leader',
    'holdfast:ManageAccess',
    v1.RotateMasterKeyRequest,
    v1.MasterKeyStatus,
  ),
  cancelKeyRotation: other('CancelKeyRotation', 'leader', 'holdfast:ManageAccess', v1.Empty, v1.MasterKeyStatus),
  retireMasterKeys: other('RetireMasterKeys', 'leader', 'holdfast:ManageAccess', v1.Empty, v1.MasterKeyStatus),
  noteMasterKeyExport: other(
    'NoteMasterKeyExport',
    'leader',
    'holdfast:ManageAccess',
    v1.NoteMasterKeyExportRequest,
    v1.Empty,
  ),
  createToken: other('CreateToken', 'leader', 'holdfast:ManageAccess', v1.CreateTokenRequest, v1.CreateTokenReply),
  listTokens: other('ListTokens', 'leader', 'holdfast:ReadAccess', v1.Empty, v1.ListTokensReply),
  revokeToken: other('RevokeToken', 'leader', 'holdfast:ManageAccess', v1.NameRequest, v1.Empty),
  getEndpoint: other('GetEndpoint', 'leader', 'holdfast:Monitor', v1.Empty, v1.EndpointStatus),
  checkEndpoint: other(
    'CheckEndpoint',
    'leader',
    'holdfast:ManageAccess',
    v1.CheckEndpointRequest,
    v1.CheckEndpointReply,
  ),
  setEndpoint: other('SetEndpoint', 'once', 'holdfast:ManageAccess', v1.EndpointSetting, v1.Empty),
  installCertificate: other(
    'InstallCertificate',
    'leader',
    'holdfast:ManageAccess',
    v1.InstallCertificateRequest,
    v1.InstallCertificateReply,
  ),
  putAlertTarget: other('PutAlertTarget', 'once', 'holdfast:ManageJobs', v1.AlertTargetRequest, v1.Empty),
  removeAlertTarget: other('RemoveAlertTarget', 'once', 'holdfast:ManageJobs', v1.NameRequest, v1.Empty),
  listAlerts: other('ListAlerts', 'leader', 'holdfast:Monitor', v1.ListAlertsRequest, v1.ListAlertsReply),
  testAlert: other('TestAlert', 'leader', 'holdfast:ManageJobs', v1.TestAlertRequest, v1.TestAlertReply),
  muteAlert: other('MuteAlert', 'once', 'holdfast:Operate', v1.MuteAlertRequest, v1.Empty),
  resumeAlerts: other('ResumeAlerts', 'once', 'holdfast:ManageJobs', v1.Empty, v1.Empty),
  putRole: other('PutRole', 'once', 'holdfast:ManageAccess', v1.Role, v1.Empty),
  deleteRole: other('DeleteRole', 'once', 'holdfast:ManageAccess', v1.NameRequest, v1.Empty),
  listRoles: other('ListRoles', 'leader', 'holdfast:ReadAccess', v1.NameRequest, v1.ListRolesReply),
  exchangeToken: other('ExchangeToken', 'leader', 'open', v1.ExchangeTokenRequest, v1.ExchangeTokenReply),

  createJob: other('CreateJob', 'once', 'holdfast:ManageJobs', v1.CreateJobRequest, v1.Job),
  changeJob: other('ChangeJob', 'once', 'holdfast:ManageJobs', v1.ChangeJobRequest, v1.Job),
  removeJob: other('RemoveJob', 'once', 'holdfast:ManageJobs', v1.JobName, v1.Empty),
  getJob: other('GetJob', 'leader', 'holdfast:Monitor', v1.JobName, v1.Job),
  getJobSecret: other('GetJobSecret', 'leader', 'holdfast:ManageJobs', v1.JobName, v1.JobSecret),
  listJobs: other('ListJobs', 'leader', 'holdfast:Monitor', v1.ListJobsRequest, v1.ListJobsReply),
  waitJobs: other('WaitJobs', 'leader', 'holdfast:Monitor', v1.WaitJobsRequest, v1.Empty),
  jobLags: other('JobLags', 'leader', 'holdfast:Monitor', v1.Empty, v1.JobLagsReply),
  listJobNotes: other('ListJobNotes', 'leader', 'holdfast:ManageJobs', v1.ListJobNotesRequest, v1.ListJobNotesReply),
  acquireJob: other('AcquireJob', 'once', 'holdfast:RunJobs', v1.AcquireJobRequest, v1.AcquireJobReply),
  saveJob: other('SaveJob', 'once', 'holdfast:RunJobs', v1.SaveJobRequest, v1.Job),
  releaseJob: other('ReleaseJob', 'leader', 'holdfast:RunJobs', v1.JobLeaseId, v1.Empty),
} satisfies Record<SessionCall, MetaRow<MetaPermission>>

export const metaMethods = {
  /** Many calls share a stream: a message that cannot be sent or read fails its own call and no other. */
  session: {
    ...session,
    frequent: true,
    encodeRequest: (message) => {
      const bytes = checkSize(session.encodeRequest(message), 'a request', 'definite')
      // Apply the server's limit on values now, instead of after sending everything.
      if (bytes.length > limits.requestValuesMax) session.decodeRequest(bytes)
      return bytes
    },
    decodeRequest: (bytes) => readOrRefused<SessionRequest>(bytes, session.decodeRequest, refusedRequest),
    encodeReply: (message) => checkSize(session.encodeReply(message), 'an answer', 'unknown'),
    decodeReply: (bytes) => readOrRefused(bytes, session.decodeReply, refusedReply),
  } satisfies Method<
    SessionRequest,
    holdfast.v1.MetaReply,
    holdfast.v1.MetaRequest.$Properties,
    holdfast.v1.MetaReply.$Properties
  >,
  /** Streams a copy of all metadata. The Session stream does not carry it. */
  backup: method(`${meta}Backup`, 'stream', 'holdfast:Backup', v1.Empty, v1.BackupPiece),
  journal: method(`${meta}Journal`, 'stream', 'holdfast:Backup', v1.JournalRequest, v1.JournalPiece),
  ...metaCalls,
}

const chunks = method(`${storage}Chunks`, 'stream', 'capability', v1.ChunkRequest, v1.ChunkReply)

export const storageMethods = {
  chunks: {
    ...chunks,
    encodeRequest: (message) => encodePutData(message) ?? chunks.encodeRequest(message),
    encodeReply: (message) => encodeGetData(message) ?? chunks.encodeReply(message),
    bulk: { request: bulkRequest, reply: bulkReply, brings: isOfPut },
  } satisfies typeof chunks,
  putChunk: method(`${storage}PutChunk`, 'unary', 'capability', v1.PutChunkRequest, v1.PutDone),
  getChunk: method(`${storage}GetChunk`, 'unary', 'capability', v1.Get, v1.GetChunkReply),
  identify: method(`${storage}Identify`, 'unary', 'open', v1.IdentifyRequest, v1.IdentifyReply),
  ping: method(`${storage}Ping`, 'stream', 'open', v1.IdentifyRequest, v1.IdentifyReply),
}

const attach = method('/holdfast.v1.NodeControl/Attach', 'stream', 'storage-node', v1.NodeMessage, v1.MetaOrder)

export const nodeMethods = {
  attach: { ...attach, frequent: true } satisfies typeof attach,
  findLeader: method(
    '/holdfast.v1.NodeControl/FindLeader',
    'stream',
    'storage-node',
    v1.FindLeaderRequest,
    v1.FindLeaderReply,
  ),
}

export const enrollmentMethods = {
  checkIn: method('/holdfast.v1.Enrollment/CheckIn', 'stream', 'machine', v1.CheckInRequest, v1.CheckInReply),
  syncAlerts: method(
    '/holdfast.v1.Enrollment/SyncAlerts',
    'unary',
    'machine',
    v1.SyncAlertsRequest,
    v1.SyncAlertsReply,
  ),
}

export const restoreMethods = {
  newestBackup: method(
    '/holdfast.v1.Restore/NewestBackup',
    'unary',
    'meta-node',
    v1.NewestBackupRequest,
    v1.NewestBackupReply,
  ),
}

const raftMessages = method(
  `${raft}Messages`,
  'stream',
  'meta-node',
  {
    encode: (frame: holdfast.v1.RaftFrame.$Properties, writer) => v1.RaftFrame.encode(frame, writer),
    decode: (from) => (from instanceof Uint8Array ? readRaftFrame(from) : undefined) ?? v1.RaftFrame.decode(from),
  },
  v1.RaftWelcome,
)

/** The same call, for a server that may be a witness. */
export function toWitness<M extends object>(call: M): M {
  return { ...call, reachesWitness: true }
}

export const raftMethods = {
  messages: { ...raftMessages, frequent: true, encodeRequest: encodeRaftFrame } satisfies typeof raftMessages,
  snapshot: method(`${raft}Snapshot`, 'stream', 'meta-node', v1.SnapshotPiece, v1.SnapshotDone),
  hello: toWitness(method(`${raft}Hello`, 'unary', 'meta-node', v1.HelloRequest, v1.HelloReply)),
  form: toWitness(method(`${raft}Form`, 'unary', 'meta-node', v1.FormRequest, v1.FormReply)),
  requestSurvey: method(`${raft}RequestSurvey`, 'unary', 'meta-node', v1.RequestSurveyRequest, v1.LeaderAck),
  survey: method(`${raft}Survey`, 'unary', 'meta-node', v1.SurveyRequest, v1.SurveyReply),
  offerMasterKey: method(
    `${raft}OfferMasterKey`,
    'unary',
    'meta-node',
    v1.OfferMasterKeyRequest,
    v1.OfferMasterKeyReply,
  ),
  handedOver: method(`${raft}HandedOver`, 'unary', 'meta-node', v1.HandedOverRequest, v1.LeaderAck),
}

/** Bodies of the Session stream, by the name of their `oneof` field: equal in request and reply. */
export type SessionCall = Exclude<holdfast.v1.MetaRequest['body'], undefined>
