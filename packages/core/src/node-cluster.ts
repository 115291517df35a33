export { type FileLeaseOptions, fileLease } from './cluster/node/file-lease.ts'
export type { DnsResolver, SrvRecord } from './cluster/node/seeds.ts'
export {
  type DnsSeedsOptions,
  dnsSeeds,
  type EnvSeedsOptions,
  envSeeds,
  fileSeeds,
  type SrvSeedsOptions,
  srvSeeds,
} from './cluster/node/seeds.ts'
