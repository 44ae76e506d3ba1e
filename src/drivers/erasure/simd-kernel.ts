/**
 * The erasure kernel in WebAssembly SIMD (kernel.wat). It is compiled on first use, so a process that meets no stripe
 * spends neither time nor memory on it.
 */

import type { ErasureKernel } from '../../ports/compute/erasure-kernel.ts'
import { kernelBase64 } from './gen/kernel.ts'

interface KernelExports {
  readonly memory: { readonly buffer: ArrayBuffer }
  addProduct(factor: number, length: number): void
}

/** The part of the global that is used here. Its own types come only with those of the DOM. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object
  Instance: new (module: object) => { readonly exports: KernelExports }
}

/** Where kernel.wat expects the source. The target is at 0. */
const sourceAt = 65_536
/** A piece of the target and one of a source fit in the first-level cache together. */
const pieceBytes = 16 * 1024
const vectorBytes = 16

function kernelOver(exports: KernelExports): ErasureKernel {
  const memory = new Uint8Array(exports.memory.buffer)
  return {
    addProducts: (target, sources, factors) => {
      for (let at = 0; at < target.length; at += pieceBytes) {
        const end = Math.min(at + pieceBytes, target.length)
        memory.set(target.subarray(at, end))
        for (const [i, source] of sources.entries()) {
          const length = Math.min(end, source.length) - at
          if (length <= 0) continue
          memory.set(source.subarray(at, at + length), sourceAt)
          // The last vector may reach beyond a short source.
          if (length < pieceBytes) memory.fill(0, sourceAt + length, sourceAt + length + vectorBytes)
          exports.addProduct(factors[i] as number, length)
        }
        target.set(memory.subarray(0, end - at), at)
      }
    },
  }
}

/** Undefined without WebAssembly (`--jitless`), without SIMD (before SSE4.1), or without address space for a memory. */
function load(): ErasureKernel | undefined {
  try {
    return kernelOver(new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(kernelBase64, 'base64'))).exports)
  } catch {
    return undefined
  }
}

/** `fallback` computes where the SIMD kernel cannot run. */
export function createSimdKernel(fallback: ErasureKernel): ErasureKernel {
  let kernel: ErasureKernel | undefined
  return {
    addProducts: (target, sources, factors) => {
      kernel ??= load() ?? fallback
      kernel.addProducts(target, sources, factors)
    },
  }
}
