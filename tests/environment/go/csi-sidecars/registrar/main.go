// Registers a CSI driver with the kubelet. It replaces node-driver-registrar, which the Go module proxy does not serve.
//
//	csi-registrar DRIVER_NAME DRIVER_SOCKET
package main

import (
	"context"
	"log"
	"net"
	"os"

	"google.golang.org/grpc"
	api "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

type registrar struct {
	api.UnimplementedRegistrationServer
}

func (registrar) GetInfo(context.Context, *api.InfoRequest) (*api.PluginInfo, error) {
	return &api.PluginInfo{Type: api.CSIPlugin, Name: os.Args[1], Endpoint: os.Args[2], SupportedVersions: []string{"1.0.0"}}, nil
}

func (registrar) NotifyRegistrationStatus(_ context.Context, status *api.RegistrationStatus) (*api.RegistrationStatusResponse, error) {
	log.Print("registration: ", status) // after a failure the kubelet tries again
	return &api.RegistrationStatusResponse{}, nil
}

func main() {
	socket := "/var/lib/kubelet/plugins_registry/" + os.Args[1] + "-reg.sock"
	os.Remove(socket)
	listener, err := net.Listen("unix", socket)
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	api.RegisterRegistrationServer(server, registrar{})
	log.Fatal(server.Serve(listener))
}
