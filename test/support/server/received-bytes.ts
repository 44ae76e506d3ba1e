/** A preloaded module. It appends each message that the process receives, after TLS, to the file TEST_RECEIVED_FILE. */

import { appendFileSync } from 'node:fs'
import { rpcs } from '../../meta/access/matrix.ts'

for (const method of rpcs.values()) {
  for (const name of ['decodeRequest', 'decodeReply'] as const) {
    const decode = method[name].bind(method)
    method[name] = (bytes) => {
      appendFileSync(process.env['TEST_RECEIVED_FILE']!, Buffer.concat([Buffer.from(`\n${method.path}\n`), bytes]))
      return decode(bytes)
    }
  }
}
