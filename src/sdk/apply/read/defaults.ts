/** Reads the cluster's defaults of the file, and periods of undo. */

import { replicaModes } from '../../../model/disks/replica-limit.ts'
import type { Field } from '../../../model/document-field.ts'
import { formatScheme, parseScheme } from '../../../model/erasure/scheme.ts'
import { objectOwnerships } from '../../../model/objects/bucket-config.ts'
import { checkKmsId } from '../../../model/objects/kms.ts'
import { checkUndoPeriod } from '../../../model/objects/undo.ts'
import type { DefaultsChange } from '../../defaults/types.ts'
import { durationOf, flagOf, listOf, membersOf, unlessOff } from './values.ts'

export interface WantedDefaults {
  readonly field: Field
  readonly change: Omit<DefaultsChange, 'lowerReplicas'>
  /** 0: off. */
  readonly undoMs: number | undefined
}

/** 0 for `off`. */
export function readPeriod(field: Field): number {
  const periodMs = unlessOff(field, durationOf)
  if (periodMs === 0) field.fail('0 is not allowed: write off')
  field.check(() => checkUndoPeriod(periodMs ?? 0))
  return periodMs ?? 0
}

function readScheme(field: Field): string {
  const text = field.text()
  return field.check(() => formatScheme(parseScheme(text)))
}

function readKmsName(field: Field): string {
  const text = field.text()
  return field.check(() => checkKmsId(text))
}

export function readDefaults(field: Field): WantedDefaults {
  const names = [
    'undo',
    'replicas',
    'objectOwnership',
    'encryption',
    'minioCompatible',
    'virtualHost',
    'erasure',
    'kmsKeys',
  ] as const
  const { undo, replicas, objectOwnership, encryption, minioCompatible, virtualHost, erasure, kmsKeys } = membersOf(
    field,
    names,
  )
  const change = {
    replicas: replicas?.choice(replicaModes),
    objectOwnership: unlessOff(objectOwnership, (one) => one.choice(objectOwnerships)),
    encryption: encryption && flagOf(encryption),
    minioCompatible: minioCompatible && flagOf(minioCompatible),
    virtualHost: virtualHost && flagOf(virtualHost),
    erasure: unlessOff(erasure, readScheme),
    kmsKeys: kmsKeys && listOf(kmsKeys).map(readKmsName),
  }
  return { field, change, undoMs: undo && readPeriod(undo) }
}
