/**
 * Reads the S3 service model out of the installed AWS SDK. Its schemas have the URIs and header names, and only its type
 * declarations say which enum a member has.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import * as sdk from '@aws-sdk/client-s3'

type Struct = readonly [3, string, string, unknown, readonly string[], readonly unknown[]]
type OperationSchema = readonly [9, string, string, { http: readonly [string, string] }, () => Struct]

export interface Member {
  readonly name: string
  /** For a list, that of its items. */
  readonly type: string
  readonly isList: boolean
}

export interface ModelOperation {
  readonly name: string
  readonly method: string
  /** Such as `/{Key+}?tagging`. */
  readonly uri: string
  readonly input: Struct
}

/** A place in a request where a member or an enum value can appear. */
export interface Place {
  /** `Owner.Member` or `Enum=value`. The owner is an operation or a structure. */
  readonly item: string
  readonly operation: string
  readonly path: readonly Member[]
  /** The enum value, or the first one of an enum member. */
  readonly value: string | undefined
  readonly header: string | undefined
}

const exported: Readonly<Record<string, unknown>> = sdk

function readStructures(): Map<string, Member[]> {
  const root = dirname(createRequire(import.meta.url).resolve('@aws-sdk/client-s3/package.json'))
  const folder = join(root, 'dist-types/models')
  const text = readdirSync(folder)
    .map((file) => readFileSync(join(folder, file), 'utf8'))
    .join('\n')
  const found = [...text.matchAll(/^export interface (\w+) \{\n(.*?)^\}/gms)]
  const membersOf = (body: string): Member[] =>
    [...body.matchAll(/^ {4}(\w+)\??: (\w+)(\[\])?/gm)].map(([, name = '', type = '', list]) => ({
      name,
      type,
      isList: list !== undefined,
    }))
  return new Map(found.map(([, name = '', body = '']) => [name, membersOf(body)]))
}

const structures = readStructures()

export const modelOperations: readonly ModelOperation[] = Object.values(exported)
  .filter((one): one is OperationSchema => Array.isArray(one) && one[0] === 9)
  .map(([, , name, { http }, input]) => ({ name, method: http[0], uri: http[1], input: input() }))

function valuesOf(type: string): string[] {
  const values = exported[type]
  return typeof values === 'object' && values !== null ? Object.values(values as Record<string, string>) : []
}

/** Throws if the declarations cannot be read, so that a new layout of the SDK does not empty the model. */
function membersOf(type: string): Member[] {
  const schema = exported[`${type}$`] as Struct | undefined
  const members = structures.get(type) ?? []
  if (members.length !== (schema?.[4].length ?? 0)) throw new Error(`cannot read the members of ${type}`)
  return members
}

function headerOf([, , , , names, schemas]: Struct, name: string): string | undefined {
  const schema = schemas[names.indexOf(name)]
  return Array.isArray(schema) ? (schema[1] as { httpHeader?: string }).httpHeader?.toLowerCase() : undefined
}

/** Leaves out what lies inside the members for which `isClosed` holds. */
export function placesOf({ name: operation, input }: ModelOperation, isClosed: (item: string) => boolean): Place[] {
  const within = (owner: string, type: string, above: readonly Member[]): Place[] =>
    membersOf(type).flatMap((member) => {
      const [item, path, values] = [`${owner}.${member.name}`, [...above, member], valuesOf(member.type)]
      const header = above.length === 0 ? headerOf(input, member.name) : undefined
      const place = { item, operation, path, header, value: values[0] }
      if (isClosed(item)) return [place]
      const choices = values.map((value) => ({ ...place, item: `${member.type}=${value}`, value }))
      return [place, ...choices, ...within(member.type, member.type, path)]
    })
  return within(operation, input[2], [])
}
