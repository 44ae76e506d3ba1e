/** Health and reflection, as a third-party gRPC client sees them. */

import { once } from 'node:events'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { Client, type ClientReadableStream, credentials, type ServiceDefinition, status as Status } from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'
import { expect } from 'chai'
import { service as health } from 'grpc-health-check'
import descriptor, { type IFileDescriptorProto } from 'protobufjs/ext/descriptor.js'
import { watchersMax } from '../../../src/drivers/grpc/health.ts'
import { createGrpcServer, type GrpcServer } from '../../../src/drivers/grpc/server.ts'
import { createTextMetrics } from '../../../src/drivers/telemetry/metrics-text.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { bytesMethod, until } from './kit.ts'

interface Watching {
  readonly call: ClientReadableStream<{ status: string }>
  readonly seen: string[]
  readonly code: Promise<Status>
}

describe('the standard services of a gRPC port', () => {
  let server: GrpcServer
  let address: string
  let clients: Client[]
  let isReady: boolean

  beforeEach(async () => {
    isReady = true
    clients = []
    server = createGrpcServer({ log: silentLog, metrics: createTextMetrics(), ready: () => isReady })
    server.unary(bytesMethod('/holdfast.v1.Meta/Status', 'unary'), async (request) => request)
    address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`
    server.setServing(true)
  })
  afterEach(async () => {
    for (const client of clients) client.close()
    await server.close(0)
  })

  function connect(): Client {
    const client = new Client(address, credentials.createInsecure(), { 'grpc.use_local_subchannel_pool': 1 })
    clients.push(client)
    return client
  }

  function watch(service: string, client = connect()): Watching {
    const { path, requestSerialize, responseDeserialize } = health['Watch'] as ServiceDefinition[string]
    const call = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, { service })
    const seen: string[] = []
    call.on('data', ({ status }: { status: string }) => seen.push(status)).on('error', () => undefined)
    return { call, seen, code: new Promise((resolve) => call.on('status', ({ code }) => resolve(code))) }
  }

  it('send each change of readiness to the watchers of each name, and end their calls at shutdown', async () => {
    const known = [watch(''), watch('holdfast.v1.Meta')]
    const unknown = watch('other')
    for (const count of [1, 2, 3]) {
      await until(() => known.every(({ seen }) => seen.length === count), `status ${count} has arrived`)
      if (count < 3) isReady = !isReady
    }
    await server.close(60_000)
    for (const { code } of [...known, unknown]) expect(await code).to.equal(Status.OK)
    for (const { seen } of known) expect(seen).to.deep.equal(['SERVING', 'NOT_SERVING', 'SERVING', 'NOT_SERVING'])
    expect(unknown.seen).to.deep.equal(['SERVICE_UNKNOWN'])
  })

  it('limit the number of watchers, and free the slot of one that cancels', async () => {
    expect(await watch('x'.repeat(2000)).code).to.equal(Status.INVALID_ARGUMENT)
    const connections = Array.from({ length: 8 }, connect)
    const all = Array.from({ length: watchersMax }, (_, i) => watch('', connections[i % 8]))
    await until(() => all.every(({ seen }) => seen.length > 0), 'all watchers are served', 60_000)
    expect(await watch('').code).to.equal(Status.RESOURCE_EXHAUSTED)
    all[0]?.call.cancel()
    await all[0]?.code
    await once(watch('', connections[0]).call, 'data')
  })

  it('describe map entries under the names that protoc gives them', async () => {
    const root = dirname(createRequire(import.meta.url).resolve('@grpc/reflection/package.json'))
    const definition = loadSync(join(root, 'build/proto/grpc/reflection/v1/reflection.proto'))
    const reflection = definition['grpc.reflection.v1.ServerReflection'] as ServiceDefinition
    const { path, requestSerialize, responseDeserialize } = reflection[
      'ServerReflectionInfo'
    ] as ServiceDefinition[string]
    const call = connect().makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
    for (const name of ['holdfast.v1.Meta', 'grpc.health.v1.Health']) call.write({ fileContainingSymbol: name })
    call.end()
    const maps = new Set<string>()
    for await (const reply of call as AsyncIterable<{ fileDescriptorResponse: { fileDescriptorProto: Buffer[] } }>) {
      for (const bytes of reply.fileDescriptorResponse.fileDescriptorProto) {
        const file = descriptor.FileDescriptorProto.decode(bytes) as IFileDescriptorProto
        for (const { field = [], nestedType = [] } of file.messageType ?? []) {
          for (const entry of nestedType.filter(({ options }) => options?.mapEntry === true)) {
            maps.add(`${field.find(({ typeName }) => typeName === entry.name)?.name} ${entry.name}`)
          }
        }
      }
    }
    expect([...maps]).to.include.members(['metadata MetadataEntry', 'queue QueueEntry', 'statuses StatusesEntry'])
    for (const map of maps) expect(map).to.match(/^(?!undefined )\w+ [A-Z][A-Za-z0-9]*Entry$/)
  })
})
