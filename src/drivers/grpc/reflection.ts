/**
 * Server reflection, so that tools such as grpcurl need no .proto files. The files and the libraries are loaded on the
 * first request, because that costs tens of milliseconds and megabytes of memory.
 */

import { readdirSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { handleBidiStreamingCall, Server, ServerDuplexStream } from '@grpc/grpc-js'
import type * as ProtoLoader from '@grpc/proto-loader'
import type * as Reflection from '@grpc/reflection'
import type * as HealthCheck from 'grpc-health-check'
import type * as Descriptor from 'protobufjs/ext/descriptor.js'
import { StoreError } from '../../model/errors.ts'

const require = createRequire(import.meta.url)
const healthService = 'grpc.health.v1.Health'
const protoFolder = join('holdfast', 'v1')

/** The package's `proto` directory: the nearest one above this file, wherever it was compiled to. */
export function protoRoot(): string {
  let directory = dirname(fileURLToPath(import.meta.url))
  for (;;) {
    const candidate = join(directory, 'proto')
    if (statSync(join(candidate, protoFolder), { throwIfNoEntry: false })?.isDirectory() === true) return candidate
    const parent = dirname(directory)
    if (parent === directory)
      throw new StoreError('IO', 'find proto/holdfast/v1: the package is incomplete; reinstall it')
    directory = parent
  }
}

const reflectionPaths = [
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
  '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo',
]

interface ReflectionMethod {
  readonly handle: handleBidiStreamingCall<unknown, unknown>
  readonly serialize: (message: unknown) => Buffer
  readonly deserialize: (bytes: Buffer) => unknown
}

/** protoc's name for the entry type of a map field: `user_tags` gives `UserTagsEntry`. */
function mapEntryName(field: string): string {
  return `${field.replace(/(?:^|_)+(.?)/g, (_, letter: string) => letter.toUpperCase())}Entry`
}

function renameMapEntries(message: Descriptor.IDescriptorProto): void {
  for (const nested of message.nestedType ?? []) {
    renameMapEntries(nested)
    if (nested.options?.mapEntry !== true) continue
    const field = message.field?.find(({ typeName }) => typeName === nested.name)
    if (field?.name === undefined) continue
    nested.name = mapEntryName(field.name)
    field.typeName = nested.name
  }
}

/** proto-loader names the entry type of a map after its field alone. Clients that validate descriptors refuse such a file. */
function withProtocNames(definition: ProtoLoader.PackageDefinition): ProtoLoader.PackageDefinition {
  const descriptor = require('protobufjs/ext/descriptor.js') as typeof Descriptor
  // Every type carries the descriptors of all files, so one type is enough.
  for (const [name, type] of Object.entries(definition)) {
    if (!Array.isArray(type.fileDescriptorProtos)) continue
    const fileDescriptorProtos = type.fileDescriptorProtos.map((bytes: Buffer) => {
      const file = descriptor.FileDescriptorProto.decode(bytes)
      for (const message of (file as Descriptor.IFileDescriptorProto).messageType ?? []) renameMapEntries(message)
      return Buffer.from(descriptor.FileDescriptorProto.encode(file).finish())
    })
    return { [name]: { ...type, fileDescriptorProtos } } as ProtoLoader.PackageDefinition
  }
  return definition
}

function loadReflection(services: readonly string[]): Map<string, ReflectionMethod> {
  const { loadSync } = require('@grpc/proto-loader') as typeof ProtoLoader
  const { ReflectionService } = require('@grpc/reflection') as typeof Reflection
  const { protoPath: healthProtoPath } = require('grpc-health-check') as typeof HealthCheck
  const root = protoRoot()
  const files = readdirSync(join(root, protoFolder))
    .filter((name) => name.endsWith('.proto'))
    .sort()
  const definition = loadSync(
    files.map((name) => join(protoFolder, name)),
    { includeDirs: [root], longs: String, keepCase: true },
  )
  const methods = new Map<string, ReflectionMethod>()
  const health = loadSync(healthProtoPath, { longs: String, keepCase: true })
  const described = { ...withProtocNames(definition), ...withProtocNames(health) }
  new ReflectionService(described, { services: [...services, healthService] }).addToServer({
    addService: (service, implementation) => {
      for (const [name, method] of Object.entries(service)) {
        methods.set(method.path, {
          handle: implementation[name] as handleBidiStreamingCall<unknown, unknown>,
          serialize: method.responseSerialize,
          deserialize: method.requestDeserialize,
        })
      }
    },
  })
  return methods
}

/** Serves reflection (v1 and v1alpha); it lists `services()`, asked once at the first call, and `grpc.health.v1`. */
export function addReflection(server: Server, services: () => readonly string[]): void {
  let methods: Map<string, ReflectionMethod> | undefined
  function loaded(path: string): ReflectionMethod {
    methods ??= loadReflection(services())
    const method = methods.get(path)
    if (method === undefined) throw new StoreError('INTERNAL', `reflection has no method ${path}`)
    return method
  }
  for (const path of reflectionPaths) {
    server.register(
      path,
      (call: ServerDuplexStream<unknown, unknown>) => {
        loaded(path).handle(call)
        // The library answers every request at once, so the replies of a caller that does not read would pile up.
        call.on('data', () => call.writableNeedDrain && call.pause())
        call.on('drain', () => call.resume())
      },
      (message: unknown) => loaded(path).serialize(message),
      (bytes: Buffer) => loaded(path).deserialize(bytes),
      'bidi',
    )
  }
}
