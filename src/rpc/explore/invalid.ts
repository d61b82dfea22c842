/** Creates the InvalidArgument error of the Explore service. */
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";

export function invalid(message: string): EtcdError {
  return new EtcdError(GrpcCode.invalidArgument, `etclite: ${message}`);
}
