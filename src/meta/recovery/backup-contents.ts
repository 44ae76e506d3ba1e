/** Collects from the pieces of a backup what a restore checks, so that it can refuse before it writes anything. */

import { equalBytes, fromUtf8 } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { machineKeys } from '../../core/meta/machines/schema.ts'
import {
  accessDefault,
  type AccessRecord,
  accessRecord,
  revocationsRecord,
} from '../../core/meta/schema/access-records.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { nodeRecord } from '../../core/meta/schema/records.ts'
import type { NodeId } from '../../model/ids.ts'
import { ImageReader } from '../state/image.ts'
import { storageAddressesOf } from './recover.ts'

const accessKey = keys.access()
const revocationsKey = keys.revocations()
const usedIdPrefix = machineKeys.usedId('meta', '')
const [nodePrefix] = keys.node('')

export class BackupContents {
  access: AccessRecord = accessDefault
  /** The addresses of the storage nodes. */
  readonly storage: string[] = []
  /** The ids of meta nodes that a machine once had, or whose certificates were revoked. */
  readonly usedIds: NodeId[] = []
  readonly #image = new ImageReader()

  /** Throws CORRUPT for a malformed piece. */
  add(piece: Uint8Array): void {
    for (const writes of this.#image.writes(piece)) {
      for (const write of writes) if (write.type === 'put') this.#take(write.key, write.value)
    }
  }

  #take(key: Uint8Array, value: Uint8Array): void {
    if (key[0] === nodePrefix) this.storage.push(...storageAddressesOf(decode(nodeRecord, value)))
    else if (equalBytes(key, accessKey)) this.access = decode(accessRecord, value)
    else if (equalBytes(key, revocationsKey)) {
      for (const { role, node } of decode(revocationsRecord, value)) if (role === 'meta') this.usedIds.push(node)
    } else if (key[0] === usedIdPrefix[0] && equalBytes(key.subarray(0, usedIdPrefix.length), usedIdPrefix)) {
      this.usedIds.push(fromUtf8(key.subarray(usedIdPrefix.length)) ?? '')
    }
  }
}
