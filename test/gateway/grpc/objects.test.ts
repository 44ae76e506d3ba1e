/** The Objects service of a real gateway, called by a client that is built from the .proto file alone. */

import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  credentials,
  type Client,
  type ClientReadableStream,
  type ClientWritableStream,
  makeClientConstructor,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader'
import { expect } from 'chai'
import { protoRoot } from '../../../src/drivers/grpc/reflection.ts'
import type { GatewayAccess } from '../../../src/gateway/access/gateway-access.ts'
import { authenticate } from '../../../src/gateway/grpc/caller.ts'
import { accessKeyHeader, type Credentials, secretKeyHeader } from '../../../src/model/access/security.ts'
import { objectsMethods } from '../../../src/wire/objects-methods.ts'
import { keptVersion, refusal } from '../../sdk/rewind/kit.ts'
import { testAuthority } from '../../support/certificates.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { freePort, until } from '../../support/processes.ts'
import { type TestGateway, useGateway } from '../../support/s3/gateway.ts'

type Message = Record<string, unknown>
const definition = loadSync('holdfast/v1/gateway.proto', { includeDirs: [protoRoot()], longs: Number })
const service = definition['holdfast.v1.Objects'] as ServiceDefinition
const Objects = makeClientConstructor(service, 'Objects')

describe('the Objects service', () => {
  const kit = useGateway()
  let client: Client
  let bucket = ''
  let gateway: TestGateway
  const { log: accessLog, events } = recordingLog()

  before(async () => {
    const grpcListen = `127.0.0.1:${await freePort()}`
    gateway = await kit.addGateway({ settings: { grpcListen }, accessLog })
    client = new Objects(grpcListen, credentials.createInsecure())
    bucket = await kit.bucket()
  })
  after(() => client.close())

  function metadataOf(key: Credentials | null): Metadata {
    return Metadata.fromHttp2Headers(
      key === null ? {} : { [accessKeyHeader]: key.accessKeyId, [secretKeyHeader]: key.secretAccessKey },
    )
  }

  function startPut(
    key: Credentials | null = kit.keys.main,
    to = client,
  ): [ClientWritableStream<object>, Promise<Message[]>] {
    const { path, requestSerialize, responseDeserialize } = service['Put']!
    let stream!: ClientWritableStream<object>
    const done = new Promise<Message[]>((resolve, reject) => {
      stream = to.makeClientStreamRequest(
        path,
        requestSerialize,
        responseDeserialize,
        metadataOf(key),
        (error, reply) => (error ? reject(error) : resolve([reply as Message])),
      )
    })
    return [stream, done]
  }

  /** Any RPC, with all its replies. `null` calls anonymously. */
  function call(name: string, requests: Message[], key: Credentials | null = kit.keys.main): Promise<Message[]> {
    if (name === 'Put') {
      const [stream, done] = startPut(key)
      for (const request of requests) stream.write(request)
      stream.end()
      return done
    }
    const { path, requestSerialize, responseDeserialize } = service[name]!
    const stream: ClientReadableStream<object> = client.makeServerStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      requests[0]!,
      metadataOf(key),
    )
    return stream.toArray() as Promise<Message[]>
  }

  const codeOf = (done: Promise<unknown>): Promise<string> =>
    done.then(
      () => 'OK',
      (error: ServiceError) => status[error.code],
    )
  const read = async (request: Message): Promise<Buffer> =>
    Buffer.concat((await call('Get', [{ bucket, ...request }])).slice(1).map(({ data }) => data as Buffer))

  it('records each call in the access log and the metrics, with the status that S3 would give it', async () => {
    const name = { bucket, key: 'logged' }
    await call('Put', [{ ...name, data: Buffer.from('hello'), last: true }])
    await read(name)
    await codeOf(call('Stat', [{ bucket, key: 'missing' }]))
    await codeOf(call('List', [{ bucket }], kit.keys.alt))
    await codeOf(call('Delete', [name], { ...kit.keys.main, secretAccessKey: kit.keys.alt.secretAccessKey }))
    await call('Delete', [name])
    await until('the calls are logged', () => events.length === 6)
    const columns = ['operation', 'user', 'key', 'status', 'code', 'receivedBytes', 'sentBytes']
    expect(events.map((event) => columns.map((column) => event[column]))).to.have.deep.members([
      ['Objects.Put', 'main', 'logged', 200, undefined, 5, 0],
      ['Objects.Get', 'main', 'logged', 200, undefined, 0, 5],
      ['Objects.Stat', 'main', 'missing', 404, 'NoSuchKey', 0, 0],
      ['Objects.List', 'alt', undefined, 403, 'AccessDenied', 0, 0],
      ['Objects.Delete', undefined, 'logged', 403, 'InvalidAccessKeyId', 0, 0],
      ['Objects.Delete', 'main', 'logged', 200, undefined, 0, 0],
    ])
    expect(JSON.stringify(events)).to.not.include(kit.keys.main.secretAccessKey)
    expect(await gateway.metrics())
      .to.include('holdfast_s3_requests_total{operation="Objects.List",status="403"} 1')
      .and.include('holdfast_s3_sent_bytes_total 5')
      .and.include('holdfast_s3_inflight_requests 0')
  })

  it("counts calls for their user, and refuses those above the user's limit", async () => {
    const key = await kit.store.access.users.add('limited', { policies: ['readwrite'] })
    await kit.store.usage.setLimit('limited', 1)
    const name = { bucket: await kit.bucket(), key: 'counted' }
    await call('Put', [{ ...name, data: Buffer.from('hello'), last: true }], key)
    const codes = await Promise.all([1, 2, 3].map(() => codeOf(call('Stat', [name], key))))
    expect(codes).to.include('RESOURCE_EXHAUSTED')
    const usage = await until('the calls are reported', async () =>
      (await kit.store.usage.users({ name: 'limited' })).find(({ requests }) => requests === 4),
    )
    expect(usage).to.include({ bytes: 5, receivedBytes: 5 })
    expect(usage.throttled).to.be.above(0)
  })

  it('takes no id of a version that undo keeps', async () => {
    const name = await keptVersion(kit.store, await kit.bucket())
    for (const method of ['Get', 'Stat', 'Delete']) {
      expect(await refusal(call(method, [{ ...name }], kit.keys.admin)), method).to.match(/INVALID_ARGUMENT/)
    }
  })

  it('refuses the reserved bucket of volumes, even to an administrator', async () => {
    await kit.store.volumes.create('vm1', { size: 1 })
    for (const name of ['Put', 'Get', 'Stat', 'List', 'Delete']) {
      const request = { bucket: '.volumes', key: 'vm1/head', last: true }
      expect(await codeOf(call(name, [request], kit.keys.admin)), name).to.equal('INVALID_ARGUMENT')
    }
  })

  it('puts, gets, describes, lists and deletes an object of several chunks', async () => {
    const content = randomBytes(9 << 20)
    const pieces = Array.from({ length: 9 }, (_, at) => ({ data: content.subarray(at << 20, (at + 1) << 20) }))
    const [stored] = await call('Put', [
      { bucket, key: 'd/big', size: content.length, metadata: { a: 'b' } },
      ...pieces,
    ])
    expect(stored).to.include({ size: content.length, s3Etag: createHash('md5').update(content).digest('hex') })
    await call('Put', [{ bucket, key: 'empty', last: true }])
    expect((await read({ key: 'd/big' })).equals(content)).to.equal(true)
    expect(await read({ key: 'd/big', offset: 5, length: 3 })).to.deep.equal(content.subarray(5, 8))
    expect(await read({ key: 'empty' })).to.have.length(0)
    expect(await call('Stat', [{ bucket, key: 'd/big' }])).to.deep.equal([stored])
    expect((await kit.store.head(bucket, 'd/big')).owner?.name).to.equal('main')
    const [first] = await call('List', [{ bucket, delimiter: '/', limit: 1 }])
    expect(first).to.deep.equal({ prefixes: ['d/'], next: 'd/' })
    expect((await call('List', [{ bucket, delimiter: '/', after: 'd/' }]))[0]).to.nested.include({
      'objects[0].key': 'empty',
    })
    await call('Delete', [{ bucket, key: 'd/big' }])
    expect(await codeOf(read({ key: 'd/big' }))).to.equal('NOT_FOUND')
  })

  it('stores nothing for a put that is cancelled, cut short or malformed', async () => {
    const first = { bucket, key: 'partial', data: Buffer.from('abc') }
    for (const size of [undefined, 4]) {
      const [stream, done] = startPut()
      stream.write({ ...first, size })
      await once(stream, 'metadata')
      stream.cancel()
      expect(await codeOf(done)).to.equal('CANCELLED')
    }
    for (const requests of [
      [],
      [first],
      [{ ...first, size: 4 }],
      [{ ...first, size: 2 }],
      [{ ...first, last: true }, { last: true }],
      [{ ...first, size: 3 }, { key: 'other' }],
      [{ ...first, key: '', last: true }],
    ]) {
      expect(await codeOf(call('Put', requests)), JSON.stringify(requests)).to.equal('INVALID_ARGUMENT')
    }
    expect(await codeOf(call('Stat', [first]))).to.equal('NOT_FOUND')
  })

  it('ends a put whose caller stalls', async () => {
    const grpcListen = `127.0.0.1:${await freePort()}`
    await kit.addGateway({ settings: { grpcListen }, silenceMs: 50 })
    const other = new Objects(grpcListen, credentials.createInsecure())
    const [stream, done] = startPut(kit.keys.main, other)
    stream.write({ bucket, key: 'stalled', size: 1 })
    expect(await codeOf(done).finally(() => other.close())).to.equal('DEADLINE_EXCEEDED')
  })

  it('speaks only TLS if the gateway has a certificate', async () => {
    const { ca, cert, key } = await (await testAuthority()).issue('gateway', 'g1')
    const tls = { cert: join(kit.cluster.directory, 'g1.pem'), key: join(kit.cluster.directory, 'g1.key') }
    writeFileSync(tls.cert, cert)
    writeFileSync(tls.key, key, { mode: 0o600 })
    const grpcListen = `127.0.0.1:${await freePort()}`
    await kit.addGateway({ settings: { grpcListen, tls } })
    const codes = []
    for (const channel of [credentials.createSsl(Buffer.from(ca)), credentials.createInsecure()]) {
      const other = new Objects(grpcListen, channel, { 'grpc.ssl_target_name_override': 'localhost' })
      const [stream, done] = startPut(kit.keys.main, other)
      stream.end({ bucket, key: 'tls', data: randomBytes(3 << 20), last: true })
      codes.push(await codeOf(done).finally(() => other.close()))
    }
    expect(codes).to.deep.equal(['OK', 'UNAUTHENTICATED'])
  })

  it('has a descriptor for every RPC', () => {
    expect(Object.values(objectsMethods).map(({ path }) => path)).to.have.members(
      Object.values(service).map(({ path }) => path),
    )
  })

  for (const name of Object.keys(service)) {
    it(`admits to ${name} only callers with the right (security rule 1)`, async () => {
      const user = (policy: string): Promise<Credentials> =>
        kit.store.access.users.add(`${policy}-${name.toLowerCase()}`, { policies: [policy] })
      const writes = name === 'Put' || name === 'Delete'
      const callers: [Credentials | null, string][] = [
        [null, 'PERMISSION_DENIED'],
        [kit.keys.alt, 'PERMISSION_DENIED'],
        [{ ...kit.keys.main, secretAccessKey: kit.keys.alt.secretAccessKey }, 'UNAUTHENTICATED'],
        [{ accessKeyId: 'HFSAMPLESAMPLESAMPLE', secretAccessKey: '' }, 'UNAUTHENTICATED'],
        [await user('readonly'), writes ? 'PERMISSION_DENIED' : 'OK'],
        [await user('writeonly'), name === 'Put' ? 'OK' : 'PERMISSION_DENIED'],
        [kit.keys.main, 'OK'],
      ]
      await kit.store.put(bucket, 'guarded', 'x')
      for (const [at, [key, expected]] of callers.entries()) {
        expect(await codeOf(call(name, [{ bucket, key: 'guarded', last: true }], key)), `caller ${at}`).to.equal(
          expected,
        )
      }
    })
  }

  it('refuses a key in plain text from another machine', async () => {
    const access = { findSigner: async () => ({ secret: kit.keys.main.secretAccessKey }) } as unknown as GatewayAccess
    const context = { credentials: kit.keys.main, peer: '192.0.2.1:5000', signal: new AbortController().signal }
    expect(await authenticate(access, context).catch((error: Error) => error.message)).to.include('requires TLS')
    const tls = { node: undefined, authenticated: () => undefined }
    expect(await authenticate(access, { ...context, tls })).to.have.property('secret')
  })
})
