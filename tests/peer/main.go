// Peer is a webhook server as an operator's author writes it with controller-runtime: conversion of GarageClusters and
// validation of GarageClusters and GarageNodes, over typed objects. The benchmark compares the operator with it on one
// machine (make bench AGAINST=https://127.0.0.1:PORT). It is never shipped.
//
// Its argument is the port. It prints its address when it serves, and ends when its input does.
package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"garage-holdfast/tests/peer/v1beta1"
	"garage-holdfast/tests/peer/v1beta2"

	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
	"sigs.k8s.io/controller-runtime/pkg/webhook/conversion"
)

//go:generate go run sigs.k8s.io/controller-tools/cmd/controller-gen@v0.23.0 object paths=./...

func main() {
	if len(os.Args) != 2 {
		fatal("usage: peer PORT")
	}
	port, err := strconv.Atoi(os.Args[1])
	if err != nil {
		fatal(err)
	}
	certificate, err := selfSigned()
	if err != nil {
		fatal(err)
	}
	log.SetLogger(zap.New())
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	server := webhook.NewServer(webhook.Options{Host: "127.0.0.1", Port: port, TLSOpts: []func(*tls.Config){
		func(c *tls.Config) {
			c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate, nil }
		},
	}})
	register(server)
	go func() {
		for server.StartedChecker()(nil) != nil {
			time.Sleep(time.Millisecond)
		}
		fmt.Printf("127.0.0.1:%d\n", port)
	}()
	if err := server.Start(ctx); err != nil {
		fatal(err)
	}
}

func fatal(why any) {
	fmt.Fprintln(os.Stderr, why)
	os.Exit(1)
}

// register serves the paths that kubebuilder gives these kinds.
func register(server webhook.Server) {
	scheme := runtime.NewScheme()
	utilruntime.Must(v1beta1.AddToScheme(scheme))
	utilruntime.Must(v1beta2.AddToScheme(scheme))
	id := strings.Repeat("0f", 32)
	clusters := &clusterValidator{members: map[string][]member{
		"objects/site-a": {{"fast", "kn-1", id, id}, {"fast", "kn-2", id, id}, {"fast", "kn-3", id, id}},
	}}
	server.Register("/convert", conversion.NewWebhookHandler(scheme, conversion.NewRegistry()))
	server.Register("/validate-garage-rajsingh-info-v1beta2-garagecluster", admission.WithValidator(scheme, clusters))
	server.Register("/validate-garage-rajsingh-info-v1beta1-garagenode", admission.WithValidator(scheme, nodeValidator{}))
}

func selfSigned() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		DNSNames:     []string{"localhost"},
		NotAfter:     time.Now().AddDate(1, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
