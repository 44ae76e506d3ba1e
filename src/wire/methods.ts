/** A typed descriptor for every RPC. test/wire/methods.test.ts compares them with the .proto files. */

import protobuf from 'protobufjs/minimal.js'
import { asStoreError, type Outcome, StoreError } from '../model/errors.ts'
import { limits } from '../model/limits.ts'
import type { Method } from '../ports/net.ts'
import { bulkReply, bulkRequest, isOfPut, encodeGetData, encodePutData } from './data-frames.ts'
import { type holdfast, v1 } from './messages.ts'
import { encodeRaftFrame } from './raft-frames.ts'
import { callOf, writeReply, writeRequest, readReply, readRequest, type SessionRequest } from './session-frames.ts'

interface Codec<In, Out, From = Uint8Array> {
  encode(message: Out, writer: protobuf.Writer): protobuf.Writer
  decode(from: From): In
}

/** The decoder input for a request. One long enough to exceed `requestValuesMax` gets a reader that counts values. */
function requestSource(bytes: Uint8Array): Uint8Array | protobuf.Reader {
  if (bytes.length <= limits.requestValuesMax) return bytes
  const reader = protobuf.Reader.create(bytes)
  let left: number = limits.requestValuesMax
  const counted =
    <T>(read: () => T) =>
    (): T => {
      if (left-- === 0) throw tooManyValues()
      return read()
    }
  reader.tag = counted(reader.tag.bind(reader))
  reader.uint64 = counted(reader.uint64.bind(reader))
  return reader
}

function tooManyValues(): StoreError {
  return new StoreError(
    'INVALID_ARGUMENT',
    `read a request: it has more than ${limits.requestValuesMax} fields and numbers: send less`,
  )
}

/** A message that does not parse gives INVALID_ARGUMENT, never a crash. */
function decodeWith<In, From>(codec: { decode(from: From): In }, path: string, from: From): In {
  try {
    return codec.decode(from)
  } catch (error) {
    if (error instanceof StoreError) throw error
    throw new StoreError('INVALID_ARGUMENT', `decode a message of ${path}: the bytes are malformed`, {
      cause: error,
    })
  }
}

/** One writer for all messages, because growing a new one is most of the cost of encoding. */
let shared: protobuf.Writer | undefined
const sharedBytesMax = 1024 * 1024

/** Runs `write` on the shared writer and returns a copy of the output. */
function written(write: (writer: protobuf.Writer) => protobuf.Writer): Uint8Array {
  const writer = shared ?? protobuf.Writer.create()
  // If `write` throws, the writer's state is unknown and it is not reused.
  shared = undefined
  const bytes = write(writer).finish()
  if (writer.buf.length <= sharedBytesMax) shared = writer.reset()
  return bytes
}

function method<QIn, QOut, RIn, ROut>(
  path: string,
  kind: 'unary' | 'stream',
  request: Codec<QIn, QOut, Uint8Array | protobuf.Reader>,
  reply: Codec<RIn, ROut>,
): Method<QIn, RIn, QOut, ROut> {
  return {
    path,
    kind,
    encodeRequest: (value) => written((writer) => request.encode(value, writer)),
    decodeRequest: (bytes) => decodeWith(request, path, requestSource(bytes)),
    encodeReply: (value) => written((writer) => reply.encode(value, writer)),
    decodeReply: (bytes) => decodeWith(reply, path, bytes),
  }
}

const meta = '/holdfast.v1.Meta/'
const storage = '/holdfast.v1.Storage/'
const raft = '/holdfast.v1.Raft/'

const session = method(
  `${meta}Session`,
  'stream',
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

/** `data`: applications need the call to work with buckets, objects and chunks. `admin`: only operators need it. */
export type CallRole = 'data' | 'admin'

function metaCall<QIn, QOut, RIn, ROut>(
  role: CallRole,
  name: string,
  request: Codec<QIn, QOut, Uint8Array | protobuf.Reader>,
  reply: Codec<RIn, ROut>,
): Method<QIn, RIn, QOut, ROut> & { readonly role: CallRole } {
  return { ...method(`${meta}${name}`, 'unary', request, reply), role }
}

/**
 * The call table of the Meta service. Each row is served as a unary method and on the Session stream, and gives its
 * handler's type. The key is the call's field name in `MetaRequest` and `MetaReply`.
 */
export const metaCalls = {
  createBucket: metaCall('data', 'CreateBucket', v1.CreateBucketRequest, v1.CreateBucketReply),
  deleteBucket: metaCall('data', 'DeleteBucket', v1.DeleteBucketRequest, v1.Empty),
  listBuckets: metaCall('data', 'ListBuckets', v1.Empty, v1.ListBucketsReply),
  grantLease: metaCall('data', 'GrantLease', v1.GrantLeaseRequest, v1.Lease),
  renewLease: metaCall('data', 'RenewLease', v1.RenewLeaseRequest, v1.Lease),
  releaseLease: metaCall('data', 'ReleaseLease', v1.ReleaseLeaseRequest, v1.Empty),
  place: metaCall('data', 'Place', v1.PlaceRequest, v1.PlaceReply),
  stagePage: metaCall('data', 'StagePage', v1.StagePageRequest, v1.Empty),
  commit: metaCall('data', 'Commit', v1.CommitRequest, v1.CommitReply),
  checkCommit: metaCall('data', 'CheckCommit', v1.CheckCommitRequest, v1.CheckCommitReply),
  openObject: metaCall('data', 'OpenObject', v1.OpenObjectRequest, v1.OpenObjectReply),
  manifestPage: metaCall('data', 'ManifestPage', v1.ManifestPageRequest, v1.ManifestPageReply),
  listObjects: metaCall('data', 'ListObjects', v1.ListObjectsRequest, v1.ListObjectsReply),
  commitChunks: metaCall('data', 'CommitChunks', v1.CommitChunksRequest, v1.CommitChunksReply),
  statChunk: metaCall('data', 'StatChunk', v1.ChunkIdRequest, v1.StatChunkReply),
  unpinChunk: metaCall('data', 'UnpinChunk', v1.ChunkIdRequest, v1.Empty),
  reportReplica: metaCall('data', 'ReportReplica', v1.ReportReplicaRequest, v1.Empty),
  // A put reads the disk generations from the status when it replaces lost copies (sdk/write/recopy.ts).
  status: metaCall('data', 'Status', v1.Empty, v1.StatusReply),
  openSession: metaCall('data', 'OpenSession', v1.OpenSessionRequest, v1.OpenSessionReply),
  keepSession: metaCall('data', 'KeepSession', v1.SessionIdRequest, v1.Empty),
  closeSession: metaCall('data', 'CloseSession', v1.SessionIdRequest, v1.Empty),

  setQuota: metaCall('admin', 'SetQuota', v1.SetQuotaRequest, v1.Empty),
  listQuotas: metaCall('admin', 'ListQuotas', v1.Empty, v1.ListQuotasReply),
  addMetaMember: metaCall('admin', 'AddMetaMember', v1.AddMetaMemberRequest, v1.MetaMembersReply),
  removeMetaMember: metaCall('admin', 'RemoveMetaMember', v1.RemoveMetaMemberRequest, v1.MetaMembersReply),
  transferLeadership: metaCall('admin', 'TransferLeadership', v1.TransferLeadershipRequest, v1.TransferLeadershipReply),
  versionStatus: metaCall('admin', 'VersionStatus', v1.Empty, v1.VersionStatusReply),
  raiseVersion: metaCall('admin', 'RaiseVersion', v1.RaiseVersionRequest, v1.VersionStatusReply),
  deletesStatus: metaCall('admin', 'DeletesStatus', v1.Empty, v1.DeletesStatusReply),
  resumeDeletes: metaCall('admin', 'ResumeDeletes', v1.ResumeDeletesRequest, v1.DeletesStatusReply),
  scrubStatus: metaCall('admin', 'ScrubStatus', v1.Empty, v1.ScrubStatusReply),
  directScrub: metaCall('admin', 'DirectScrub', v1.DirectScrubRequest, v1.DirectScrubReply),
  repairStatus: metaCall('admin', 'RepairStatus', v1.Empty, v1.RepairStatusReply),
  pauseRepair: metaCall('admin', 'PauseRepair', v1.PauseRepairRequest, v1.RepairStatusReply),
  resumeRepair: metaCall('admin', 'ResumeRepair', v1.Empty, v1.RepairStatusReply),
  setRepair: metaCall('admin', 'SetRepair', v1.SetRepairRequest, v1.RepairStatusReply),
  whyChunk: metaCall('admin', 'WhyChunk', v1.ChunkIdRequest, v1.WhyChunkReply),
  directNode: metaCall('admin', 'DirectNode', v1.DirectNodeRequest, v1.DirectNodeReply),
  balance: metaCall('admin', 'Balance', v1.BalanceRequest, v1.BalanceReply),
  checkChunks: metaCall('admin', 'CheckChunks', v1.CheckChunksRequest, v1.CheckChunksReply),
  checkObjects: metaCall('admin', 'CheckObjects', v1.FsckPlace, v1.CheckObjectsReply),
  incidents: metaCall('admin', 'Incidents', v1.IncidentsRequest, v1.IncidentsReply),
} satisfies Record<SessionCall, unknown>

export const metaMethods = {
  /** Many calls share a stream: a message that cannot be sent or read fails its own call and no other. */
  session: {
    ...session,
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
  backup: { ...method(`${meta}Backup`, 'stream', v1.Empty, v1.BackupPiece), role: 'admin' as const },
  ...metaCalls,
}

const chunks = method(`${storage}Chunks`, 'stream', v1.ChunkRequest, v1.ChunkReply)

export const storageMethods = {
  chunks: {
    ...chunks,
    encodeRequest: (message) => encodePutData(message) ?? chunks.encodeRequest(message),
    encodeReply: (message) => encodeGetData(message) ?? chunks.encodeReply(message),
    bulk: { request: bulkRequest, reply: bulkReply, brings: isOfPut },
  } satisfies typeof chunks,
  putChunk: method(`${storage}PutChunk`, 'unary', v1.PutChunkRequest, v1.PutDone),
  getChunk: method(`${storage}GetChunk`, 'unary', v1.Get, v1.GetChunkReply),
  identify: method(`${storage}Identify`, 'unary', v1.IdentifyRequest, v1.IdentifyReply),
}

export const nodeMethods = {
  attach: method('/holdfast.v1.NodeControl/Attach', 'stream', v1.NodeMessage, v1.MetaOrder),
}

const raftMessages = method(`${raft}Messages`, 'stream', v1.RaftFrame, v1.RaftWelcome)

export const raftMethods = {
  messages: { ...raftMessages, encodeRequest: encodeRaftFrame } satisfies typeof raftMessages,
  snapshot: method(`${raft}Snapshot`, 'stream', v1.SnapshotPiece, v1.SnapshotDone),
  hello: method(`${raft}Hello`, 'unary', v1.HelloRequest, v1.HelloReply),
  form: method(`${raft}Form`, 'unary', v1.FormRequest, v1.FormReply),
}

/** Bodies of the Session stream, by the name of their `oneof` field: equal in request and reply. */
export type SessionCall = Exclude<holdfast.v1.MetaRequest['body'], undefined>
