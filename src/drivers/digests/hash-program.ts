/** A thread that hashes bytes in shared memory (see hash-threads.ts). */

import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads'
import { type HashOrder, HashQueue } from './hash-queue.ts'
import type { SharedMemory } from './parallel-md5.ts'

const port = parentPort as MessagePort
const queue = new HashQueue(workerData as SharedMemory, (reply) => port.postMessage(reply))

port.on('message', (order: HashOrder) => {
  queue.add(order)
  do {
    for (let next = receiveMessageOnPort(port); next !== undefined; next = receiveMessageOnPort(port)) {
      queue.add(next.message as HashOrder)
    }
  } while (queue.step())
})
port.postMessage('ready')
