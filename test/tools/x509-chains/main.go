// Command x509-chains generates random certificate chains and prints, one JSON object per line, each chain with the verdict of
// Go's crypto/x509. The seed determines the properties of the certificates; keys and signatures differ between runs.
//
//	x509-chains SEED COUNT
package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"log"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"os"
	"strconv"
	"time"
)

type chain struct {
	Roots     [][]byte `json:"roots"`
	Presented [][]byte `json:"presented"` // leaf first
	Usage     string   `json:"usage"`
	Host      string   `json:"host"`
	NowMs     int64    `json:"nowMs"`
	Traits    []string `json:"traits"`
	// Empty if Go accepts the chain, or the host name.
	ChainError string `json:"chainError"`
	HostError  string `json:"hostError"`
}

type issued struct {
	cert *x509.Certificate
	key  crypto.Signer
}

var (
	random *mathrand.Rand
	now    = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	keys   []crypto.Signer
	traits []string
	names  = []string{"a.test", "A.Test", "b.a.test", "c.b.a.test", "*.a.test", "*.test", "*", "b*.a.test", "*.*.test", "a.test.", "a_b.test", "127.0.0.1"}
	hosts  = []string{"a.test", "A.TEST", "a.test.", "b.a.test", "b.a.test.", "c.b.a.test", "test", "a_b.test", "leaf", "127.0.0.1", "127.0.0.2", "::1", "[::1]"}
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func pick[T any](values ...T) T { return values[random.IntN(len(values))] }

// has decides whether the chain gets an unusual property, and records it.
func has(trait string, oneIn int) bool {
	if random.IntN(oneIn) != 0 {
		return false
	}
	traits = append(traits, trait)
	return true
}

func template(name string, isCA bool) *x509.Certificate {
	t := &x509.Certificate{
		SerialNumber:          big.NewInt(random.Int64N(1 << 40)),
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             now.Add(pick(-time.Hour, 0)),
		NotAfter:              now.Add(pick(time.Hour, 0)),
		BasicConstraintsValid: !has(name+": no basic constraints", 25),
		IsCA:                  isCA != has(name+": CA flag inverted", 25),
		MaxPathLen:            -1,
	}
	if has(name+": expired", 40) {
		t.NotBefore, t.NotAfter = now.Add(-time.Hour), now.Add(-time.Second)
	} else if has(name+": not yet valid", 40) {
		t.NotBefore, t.NotAfter = now.Add(time.Second), now.Add(time.Hour)
	}
	if t.IsCA && has(name+": path length", 5) {
		t.MaxPathLen = random.IntN(3)
		t.MaxPathLenZero = t.MaxPathLen == 0
	}
	t.KeyUsage = pick(0, x509.KeyUsageCertSign, x509.KeyUsageCertSign|x509.KeyUsageDigitalSignature)
	if has(name+": may not sign certificates", 20) {
		t.KeyUsage = pick(x509.KeyUsageDigitalSignature, x509.KeyUsageCRLSign, x509.KeyUsageDecipherOnly)
	}
	for has(name+": extended key usage", 4) {
		t.ExtKeyUsage = append(t.ExtKeyUsage, pick(x509.ExtKeyUsageAny, x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageCodeSigning))
	}
	if has(name+": unknown extended key usage", 40) {
		t.UnknownExtKeyUsage = []asn1.ObjectIdentifier{{2, 999, 1}}
	}
	if has(name+": unknown extension", 20) {
		t.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 999, 2}, Critical: pick(true, false), Value: asn1.NullBytes}}
	}
	if isCA && has(name+": name constraints", 40) {
		t.PermittedDNSDomains = []string{pick("a.test", "other.test")}
	}
	return t
}

func issue(t *x509.Certificate, key crypto.Signer, parent *issued) issued {
	signer := issued{t, key}
	if parent != nil {
		signer = *parent
	}
	name := t.Subject.CommonName
	issuer := *signer.cert
	if parent != nil && has(name+": signed with another key", 30) {
		signer.key, issuer.PublicKey = pick(keys...), nil
	}
	if parent != nil && has(name+": no authority key ID", 10) {
		issuer.SubjectKeyId = nil
	}
	if _, isRSA := signer.key.(*rsa.PrivateKey); isRSA && has(name+": SHA-1", 10) {
		t.SignatureAlgorithm = x509.SHA1WithRSA
	} else if isRSA && has(name+": RSA-PSS", 10) {
		t.SignatureAlgorithm = pick(x509.SHA256WithRSAPSS, x509.SHA384WithRSAPSS)
	}
	return issued{must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, t, &issuer, key.Public(), signer.key)))), key}
}

// path returns a root, its intermediates and a leaf, in this order.
func path() []issued {
	order := random.Perm(len(keys))
	var certs []issued
	var parent *issued
	for i := range random.IntN(4) {
		certs = append(certs, issue(template(fmt.Sprint("ca", i), true), keys[order[i]], parent))
		parent = &certs[i]
	}
	leaf := template("leaf", false)
	for range random.IntN(3) {
		leaf.DNSNames = append(leaf.DNSNames, pick(names...))
	}
	for range random.IntN(2) {
		leaf.IPAddresses = append(leaf.IPAddresses, net.ParseIP(pick("127.0.0.1", "::1")))
	}
	return append(certs, issue(leaf, keys[order[len(certs)]], parent))
}

func generate() chain {
	traits = []string{}
	certs := path()
	leaf := certs[len(certs)-1].cert
	c := chain{Presented: [][]byte{leaf.Raw}, Roots: [][]byte{}, Usage: pick("clientAuth", "serverAuth"), Host: pick(hosts...), NowMs: now.UnixMilli()}
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	trust := func(cert *x509.Certificate) { roots.AddCert(cert); c.Roots = append(c.Roots, cert.Raw) }
	if has("another root with the same name", 6) {
		trust(issue(template("ca0", true), pick(certs[0].key, pick(keys...)), nil).cert)
	}
	if has("an intermediate or the leaf is trusted", 6) {
		trust(pick(certs...).cert)
	} else if !has("root is not trusted", 20) {
		trust(certs[0].cert)
	}
	for _, i := range random.Perm(len(certs) - 1) {
		if (i > 0 && !has("intermediate is missing", 20)) || (i == 0 && has("root is presented", 3)) {
			intermediates.AddCert(certs[i].cert)
			c.Presented = append(c.Presented, certs[i].cert.Raw)
		}
	}
	usage := map[string]x509.ExtKeyUsage{"clientAuth": x509.ExtKeyUsageClientAuth, "serverAuth": x509.ExtKeyUsageServerAuth}[c.Usage]
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
		c.ChainError = err.Error()
	}
	if err := leaf.VerifyHostname(c.Host); err != nil {
		c.HostError = err.Error()
	}
	c.Traits = traits
	return c
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: x509-chains SEED COUNT")
	}
	random = mathrand.New(mathrand.NewPCG(must(strconv.ParseUint(os.Args[1], 10, 64)), 0))
	for _, curve := range []elliptic.Curve{elliptic.P256(), elliptic.P256(), elliptic.P256(), elliptic.P384()} {
		keys = append(keys, must(ecdsa.GenerateKey(curve, rand.Reader)))
	}
	_, edKey, _ := ed25519.GenerateKey(rand.Reader)
	keys = append(keys, edKey, must(rsa.GenerateKey(rand.Reader, 2048)))
	output := json.NewEncoder(os.Stdout)
	for range must(strconv.Atoi(os.Args[2])) {
		if err := output.Encode(generate()); err != nil {
			log.Fatal(err)
		}
	}
}
