/** A client that has half-closed a stream and is paused when the server completes it. */

import { expect } from 'chai'
import type { StoreError } from '../../../src/model/errors.ts'
import { bulkMethod, bytesMethod, createKit, until } from './kit.ts'

const path = '/holdfast.test.One/Pipe'
const transports = [
  { name: 'gRPC', method: bytesMethod(path, 'stream'), lane: false },
  { name: 'gRPC with bulk data', method: bulkMethod(path, () => true), lane: false },
  {
    name: 'the lane without bulk data',
    method: { ...bytesMethod(path, 'stream'), frequent: true },
    lane: true,
  },
  { name: 'the lane', method: bulkMethod(path), lane: true },
]

describe('a paused client of a stream that succeeded', () => {
  for (const { name, method, lane } of transports) {
    for (const bytes of [1, 5000]) {
      it(`gets every message of ${bytes} bytes over ${name}, even after the server has shut down`, async () => {
        const kit = createKit([], lane)
        try {
          let isServed = false
          const address = await kit.start((server) =>
            server.stream(method, (stream) => {
              // Bulk data over gRPC uses one stream per direction. Only the stream that got the request answers.
              let replies = 0
              stream.onMessage(() => {
                replies = 10
              })
              stream.onEnd(() => {
                for (let i = 0; i < replies; i++) stream.send(new Uint8Array(bytes).fill(i))
                stream.end()
                isServed ||= replies > 0
              })
            }),
          )
          const stream = kit.client.open(address, method)
          const seen: (number | undefined | string)[] = []
          const closed = new Promise<StoreError | undefined>((resolve) => stream.onClose(resolve))
          stream.onMessage((message) => {
            if (seen.push(message[0]) === 1) stream.pause()
          })
          stream.onEnd(() => seen.push('end'))
          stream.send(new Uint8Array(1))
          stream.end()
          await until(() => isServed && seen.length > 0, 'the first message has arrived')
          await kit.server.close(200)
          expect(seen).to.deep.equal([0])
          stream.resume()
          expect(await closed).to.equal(undefined)
          expect(seen).to.deep.equal([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 'end'])
        } finally {
          await kit.stop()
        }
      })
    }
  }
})
