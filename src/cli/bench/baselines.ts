/**
 * Hardware baselines, measured in the same run as Holdfast: what a minimal Node program achieves with the raw disk and
 * raw TCP. Ratios to the baselines are comparable between machines; absolute figures are not.
 */

import { open, unlink, writeFile } from 'node:fs/promises'
import { createServer, connect, type AddressInfo } from 'node:net'
import { join } from 'node:path'

export interface Rate {
  readonly megabytesPerSecond: number
  readonly cpuSecondsPerGigabyte: number
}

const blockDefault = 1 << 20

function rateOf(bytes: number, seconds: number, cpu: NodeJS.CpuUsage): Rate {
  return {
    megabytesPerSecond: bytes / 1e6 / seconds,
    cpuSecondsPerGigabyte: (cpu.user + cpu.system) / 1e6 / (bytes / 1e9),
  }
}

/**
 * Appends `bytes` in total to `files` files concurrently, with an fdatasync after each write of `blockBytes`. Removes
 * the files afterwards, even if aborted.
 */
export async function appendBaseline(
  directory: string,
  bytes: number,
  files: number,
  blockBytes: number = blockDefault,
  signal?: AbortSignal,
): Promise<Rate> {
  const block = Buffer.alloc(blockBytes, 0x5a)
  const each = Math.floor(bytes / files / block.length)
  const startCpu = process.cpuUsage()
  const start = process.hrtime.bigint()
  // Await all writers. Otherwise the process could exit on the first failure, before the others remove their files.
  const ended = await Promise.allSettled(
    Array.from({ length: files }, async (_, index) => {
      const path = join(directory, `floor-${process.pid}-${index}`)
      const file = await open(path, 'w')
      try {
        for (let i = 0; i < each; i++) {
          signal?.throwIfAborted()
          await file.write(block, 0, block.length, i * block.length)
          await file.datasync()
        }
      } finally {
        await file.close()
        await unlink(path)
      }
    }),
  )
  const failed = ended.find((one) => one.status === 'rejected')
  if (failed !== undefined) throw failed.reason
  const seconds = Number(process.hrtime.bigint() - start) / 1e9
  return rateOf(each * files * block.length, seconds, process.cpuUsage(startCpu))
}

/** Sends `bytes` over one loopback TCP connection within this process, in 512 KiB writes. */
export async function tcpBaseline(bytes: number): Promise<Rate> {
  const block = Buffer.alloc(512 << 10, 0x5a)
  const startCpu = process.cpuUsage()
  const start = process.hrtime.bigint()
  await new Promise<void>((resolve, reject) => {
    const server = createServer((socket) => {
      let received = 0
      socket.on('data', (piece) => {
        received += piece.length
        if (received >= bytes) {
          socket.destroy()
          server.close(() => resolve())
        }
      })
      socket.on('error', reject)
    })
    server.listen(0, '127.0.0.1', () => {
      const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
      socket.on('error', (error: NodeJS.ErrnoException) => {
        if (error.code !== 'ECONNRESET' && error.code !== 'EPIPE') reject(error)
      })
      let sent = 0
      const pump = (): void => {
        while (sent < bytes) {
          sent += block.length
          if (!socket.write(block)) {
            socket.once('drain', pump)
            return
          }
        }
      }
      socket.on('connect', pump)
    })
  })
  const seconds = Number(process.hrtime.bigint() - start) / 1e9
  return rateOf(bytes, seconds, process.cpuUsage(startCpu))
}

/** Drops the clean pages of the page cache, so that the next reads come from disk. Rejects unless root on Linux. */
export async function dropPageCache(): Promise<void> {
  await writeFile('/proc/sys/vm/drop_caches', '1')
}
