/**
 * A program that puts and gets large objects concurrently, and exits after closing its connection. Run as `node
 * both-ways-program.js HOST:PORT,...`.
 */

import { connect } from '../../../src/main/index.ts'

const store = await connect({ meta: process.argv[2] })
const body = new Uint8Array(20 * 1024 * 1024)
await store.buckets.create('large')
await store.put('large', 'read', body, { write: 'all' })
const put = async (i: number): Promise<unknown> => await store.put('large', `written-${i}`, body, { write: 'all' })
const get = async (): Promise<unknown> => await (await store.get('large', 'read')).bytes()
await Promise.all(Array.from({ length: 4 }, (_, i) => [put(i), get()]).flat())
await store.close()
