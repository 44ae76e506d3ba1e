/** Collects from the pieces of a backup what a restore checks, so that it can refuse before it writes anything. */

import { equalBytes } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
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
const [nodePrefix] = keys.node('')

export class BackupContents {
  access: AccessRecord = accessDefault
  /** The addresses of the storage nodes. */
  readonly storage: string[] = []
  /** The meta nodes whose certificates were revoked, which includes those removed from a secure cluster. */
  revoked: readonly NodeId[] = []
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
      this.revoked = decode(revocationsRecord, value).flatMap(({ role, node }) => (role === 'meta' ? [node] : []))
    }
  }
}
