// Translates the framework's configuration structures into the server's command line.

package integration

import (
	"crypto/tls"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
)

// corruptionCheckInterval is the period of the corruption checks in the tests that wait for one.
const corruptionCheckInterval = time.Second

var tlsVersionNames = map[uint16]string{tls.VersionTLS12: "TLS1.2", tls.VersionTLS13: "TLS1.3"}

// flags maps the name of a flag to its value. A zero value leaves the server's default.
type flags map[string]any

func (f flags) arguments() []string {
	var list []string
	for name, value := range f {
		if !reflect.ValueOf(value).IsZero() {
			list = append(list, fmt.Sprintf("--%s=%v", name, value))
		}
	}
	slices.Sort(list)
	return list
}

func usesTLS(info *transport.TLSInfo) bool {
	return info != nil && !info.Empty()
}

func urlOf(address string, info *transport.TLSInfo) string {
	if usesTLS(info) {
		return "https://" + address
	}
	return "http://" + address
}

// addTLS adds the settings of the client port (prefix "") or of the peer port (prefix "peer-").
func (f flags) addTLS(prefix string, info *transport.TLSInfo) {
	if !usesTLS(info) {
		return
	}
	f[prefix+"cert-file"] = info.CertFile
	f[prefix+"key-file"] = info.KeyFile
	f[prefix+"client-cert-file"] = info.ClientCertFile
	f[prefix+"client-key-file"] = info.ClientKeyFile
	f[prefix+"trusted-ca-file"] = info.TrustedCAFile
	f[prefix+"client-cert-auth"] = info.ClientCertAuth

	var suites []string
	for _, id := range info.CipherSuites {
		suites = append(suites, tls.CipherSuiteName(id))
	}
	f["cipher-suites"] = strings.Join(suites, ",")
	f["tls-min-version"] = tlsVersionNames[info.MinVersion]
	f["tls-max-version"] = tlsVersionNames[info.MaxVersion]
}

func memberFlags(m *Member, peerAddress, clientAddress string) flags {
	f := flags{
		"name":                           m.Name,
		"data-dir":                       m.DataDir,
		"listen-client-urls":             urlOf(clientAddress, m.ClientTLSInfo),
		"listen-peer-urls":               urlOf(peerAddress, m.PeerTLSInfo),
		"advertise-client-urls":          m.ClientURLs.String(),
		"initial-advertise-peer-urls":    m.PeerURLs.String(),
		"initial-cluster":                m.InitialPeerURLsMap.String(),
		"initial-cluster-token":          m.InitialClusterToken,
		"force-new-cluster":              m.ForceNewCluster,
		"strict-reconfig-check":          fmt.Sprint(m.StrictReconfigCheck), // false is not the default
		"heartbeat-interval":             m.TickMs,
		"election-timeout":               int(m.TickMs) * m.ElectionTicks,
		"snapshot-count":                 m.SnapshotCount,
		"snapshot-catchup-entries":       m.SnapshotCatchUpEntries,
		"quota-backend-bytes":            m.QuotaBackendBytes,
		"backend-batch-interval":         m.BackendBatchInterval,
		"max-txn-ops":                    m.MaxTxnOps,
		"max-request-bytes":              m.MaxRequestBytes,
		"max-learners":                   m.MaxLearners,
		"auth-token":                     m.AuthToken,
		"bcrypt-cost":                    m.BcryptCost,
		"metrics":                        m.Metrics,
		"corrupt-check-time":             m.CorruptCheckTime,
		"watch-progress-notify-interval": m.WatchProgressNotifyInterval,
		"grpc-keepalive-min-time":        m.options.GRPCKeepAliveMinTime,
		"grpc-keepalive-interval":        m.options.GRPCKeepAliveInterval,
		"grpc-keepalive-timeout":         m.options.GRPCKeepAliveTimeout,
	}
	f.addTLS("peer-", m.PeerTLSInfo)
	f.addTLS("", m.ClientTLSInfo)
	if !m.NewCluster {
		f["initial-cluster-state"] = "existing"
	}

	// Some tests set this interval through a global variable, whose getter adds jitter.
	progressInterval := v3rpc.GetProgressReportInterval()
	if progressInterval < time.Minute {
		f["watch-progress-notify-interval"] = progressInterval.Truncate(time.Second)
	}

	if strings.HasPrefix(m.testName, "TestPeriodicCheck") {
		f["corrupt-check-time"] = corruptionCheckInterval
	}
	if strings.HasPrefix(m.testName, "TestCompactHashCheck") {
		f["feature-gates"] = "CompactHashCheck=true"
		f["compact-hash-check-time"] = corruptionCheckInterval
	}
	return f
}

func embeddedFlags(c *embed.Config) flags {
	f := flags{
		"name":                              c.Name,
		"data-dir":                          c.Dir,
		"listen-client-urls":                types.URLs(c.ListenClientUrls).String(),
		"listen-peer-urls":                  types.URLs(c.ListenPeerUrls).String(),
		"advertise-client-urls":             types.URLs(c.AdvertiseClientUrls).String(),
		"initial-advertise-peer-urls":       types.URLs(c.AdvertisePeerUrls).String(),
		"initial-cluster":                   c.InitialCluster,
		"initial-cluster-token":             c.InitialClusterToken,
		"initial-cluster-state":             c.ClusterState,
		"heartbeat-interval":                c.TickMs,
		"election-timeout":                  c.ElectionMs,
		"snapshot-count":                    c.SnapshotCount,
		"enable-distributed-tracing":        c.EnableDistributedTracing,
		"distributed-tracing-address":       c.DistributedTracingAddress,
		"distributed-tracing-service-name":  c.DistributedTracingServiceName,
		"distributed-tracing-sampling-rate": c.DistributedTracingSamplingRatePerMillion,
	}
	f.addTLS("peer-", &c.PeerTLSInfo)
	f.addTLS("", &c.ClientTLSInfo)
	return f
}
