/** The S3 storage class of an object. It is a label among the stored headers, and changes nothing about the data. */

import type { ObjectAttributes } from './attributes.ts'

/** Absent for STANDARD. */
export const storageClassHeader = 'x-amz-storage-class'

/** The archive classes are left out: clients do not read an object with one until it has been restored. */
export const storageClasses = [
  'STANDARD',
  'REDUCED_REDUNDANCY',
  'STANDARD_IA',
  'ONEZONE_IA',
  'INTELLIGENT_TIERING',
  'GLACIER_IR',
] as const
export type StorageClass = (typeof storageClasses)[number]

/** Undefined for STANDARD, and for any text that is not a class, which a native put or an import can store. */
export function storageClassOf(headers: ObjectAttributes['headers'] | null): StorageClass | undefined {
  const name = headers?.[storageClassHeader]
  return name === undefined || name === 'STANDARD' ? undefined : storageClasses.find((one) => one === name)
}
