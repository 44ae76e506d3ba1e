/** A Kubernetes node with real programs: containerd, the CNI plugin ptp, the kubelet and kube-proxy. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { startInNamespaces } from './machine-namespaces.ts'
import { type Namespace, type PodNetwork, routerAddress } from './network.ts'

export const machinePrograms = ['kubelet', 'kube-proxy', 'containerd', 'ctr', 'runc', 'iptables']

/** Where Debian's containernetworking-plugins puts them. */
export const cniPlugins = '/usr/lib/cni'

export const pauseImage = 'registry.test/pause:1'

const socket = '/run/containerd/containerd.sock'

export interface MachineOptions {
  /** From 1. The pods get addresses in 10.244.NUMBER.0/24. */
  readonly number: number
  readonly directory: string
  readonly network: PodNetwork
  readonly kubeconfig: string
  /** A tar file with all images. The machine reaches no registry. */
  readonly images: string
}

export interface Machine {
  readonly name: string
  /** Its subdirectories lib and log are the machine's /var/lib and /var/log. */
  readonly directory: string
  readonly network: Namespace
  stop(): Promise<void>
}

/** A lower OOM score would need CAP_SYS_RESOURCE, and would turn the OOM killer to the host's processes. */
const containerdConfig = `version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${pauseImage}"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "${cniPlugins}", conf_dir = "/var/lib/cni/config" }
`

const kubeletConfig = {
  apiVersion: 'kubelet.config.k8s.io/v1beta1',
  kind: 'KubeletConfiguration',
  containerRuntimeEndpoint: `unix://${socket}`,
  clusterDNS: [routerAddress],
  clusterDomain: 'cluster.local',
  resolvConf: '',
  // Only the private network reaches the kubelet.
  authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
  authorization: { mode: 'AlwaysAllow' },
  // The kubelet fails instead of writing a sysctl.
  protectKernelDefaults: true,
  oomScoreAdj: 0,
  volumePluginDir: '/var/lib/volume-plugins',
  // The host's swap and free space must not decide the result.
  failSwapOn: false,
  failCgroupV1: false,
  evictionHard: { 'memory.available': '1Mi' },
  imageGCHighThresholdPercent: 100,
}

function cniConfig(subnet: string): object {
  const ipam = { type: 'host-local', subnet, routes: [{ dst: '0.0.0.0/0' }] }
  return { cniVersion: '1.0.0', name: 'pods', plugins: [{ type: 'ptp', ipam }] }
}

export async function startMachine(options: MachineOptions): Promise<Machine> {
  const { number, directory, kubeconfig, images } = options
  const [name, address, subnet] = [`machine-${number}`, options.network.unusedAddress(), `10.244.${number}.0/24`]
  const network = await options.network.attach(address, subnet)
  mkdirSync(join(directory, 'lib/cni/config'), { recursive: true })
  writeFileSync(join(directory, 'lib/cni/config/pods.conflist'), JSON.stringify(cniConfig(subnet)))
  writeFileSync(join(directory, 'containerd.toml'), containerdConfig)
  writeFileSync(join(directory, 'kubelet.json'), JSON.stringify(kubeletConfig))
  // With conntrack-max-per-core=0, kube-proxy leaves the size of the host's connection table alone.
  const script = `
    containerd --config containerd.toml &>/var/log/containerd.log &
    timeout 60 sh -c 'until [ -S ${socket} ]; do sleep 0.1; done'
    ctr --namespace k8s.io images import '${images}'
    kubelet --config kubelet.json --kubeconfig '${kubeconfig}' --node-ip ${address} \\
      --node-labels topology.kubernetes.io/zone=Zone-${number} &>/var/log/kubelet.log &
    kube-proxy --kubeconfig '${kubeconfig}' --conntrack-max-per-core=0 --oom-score-adj=0 &>/var/log/kube-proxy.log &`
  const end = startInNamespaces(name, directory, network, script)
  return { name, directory, network, stop: () => end().finally(() => network.close()) }
}
